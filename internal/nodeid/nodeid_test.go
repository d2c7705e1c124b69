package nodeid

import (
	"math/rand/v2"
	"testing"
)

func TestLocalIDs(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		n := random.Uint64()
		if id := Local(n); !IsLocal(id) || uint64(float64(id)) != id || IsLocal(id+1) || IsLocal(id<<1) || IsLocal(n>>11) {
			t.Fatalf("%x gives %x", n, id)
		}
	}
}
