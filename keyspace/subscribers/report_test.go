package subscribers

import (
	"bytes"
	"testing"
)

func FuzzDecode(f *testing.F) {
	valid := Report{Begin, 1, 2, []Count{{Topic{Pattern, "a*"}, 3}, {Topic{ShardChannel, ""}, 0}}}.Encode()
	for n := range len(valid) + 1 {
		f.Add(valid[:n:n])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := Decode(b)
		if err == nil && !bytes.Equal(r.Encode(), b) || err != nil && bytes.Equal(b, valid) {
			t.Errorf("Decode(% x) = %v, %v", b, r, err)
		}
	})
}
