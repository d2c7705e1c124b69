package pieces

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"testing"
	"weak"
)

// TestQueuesAgainstBuffers gives the same few pieces to several queues. None may change them.
func TestQueuesAgainstBuffers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var shared Shared
	var values [][]byte
	for _, size := range []int{1, 100, SharedMin - 1, SharedMin, SharedMin, 3 * SharedMin, joinMax} {
		value := make([]byte, size, 2*size)
		value[size/2] = byte(1 + len(values)) // equal ends, so that they meet in one slot
		values = append(values, value)
	}
	queues, models := make([]Queue, 3), make([]bytes.Buffer, 3)
	for range 5000 {
		i, value := random.IntN(len(queues)), values[random.IntN(len(values))]
		q, model := &queues[i], &models[i]
		switch from := random.IntN(len(value)); random.IntN(8) {
		case 0:
			q.Give(shared.Share(value))
			model.Write(value)
		case 1:
			reused := bytes.Clone(value)
			shared.WriteRest(q, reused, from)
			clear(reused)
			model.Write(value[from:])
		default:
			if q.Len() == 0 {
				continue
			}
			if got := q.Take(1 + random.IntN(joinMax)); !bytes.Equal(got, model.Next(len(got))) {
				t.Fatal("the queue has other bytes than it was given")
			}
		}
		if q.Len() != model.Len() || bytes.Count(value[len(value):cap(value)], []byte{0}) != len(value) {
			t.Fatalf("the queue has %d bytes, want %d; or it has appended to a given piece", q.Len(), model.Len())
		}
	}
}

func TestSharedPieceLivesAsLongAsItsUsers(t *testing.T) {
	shared, value := new(Shared), bytes.Repeat([]byte("v"), SharedMin)
	first, second := shared.Copy(value), shared.Copy(value)
	if &first[0] != &second[0] || &first[0] == &value[0] {
		t.Error("two users do not have the same copy")
	}
	copied := weak.Make(&first[0])
	if runtime.GC(); copied.Value() != nil {
		t.Error("a piece without users is not freed")
	}
	runtime.KeepAlive(shared)
}
