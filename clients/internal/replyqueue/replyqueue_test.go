package replyqueue

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

type collectedReplies struct{ bytes.Buffer }

func (c *collectedReplies) Give(piece []byte) { c.Write(piece) }

// The model is one slice of all replies, of which exactly the requested beginning is sent.
func TestReplyQueue(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		q := Queue{Spares: &Spares{BufferBytesMax: 1 << 20}}
		var all []byte
		var sent collectedReplies
		reply := func() []byte {
			b := bytes.Repeat([]byte{byte(rng.Uint32())}, 1<<rng.IntN(18))
			all = append(all, b...)
			return b
		}
		ends := []int64{0}
		for range 30 {
			if rng.IntN(4) == 0 {
				q.AddPieces([][]byte{reply(), reply()})
			}
			[]func([]byte){q.AddEncoded, q.AddOwned}[rng.IntN(2)](reply())
			ends = append(ends, q.End())
			end, before := ends[max(0, len(ends)-1-rng.IntN(6))], int64(sent.Len())
			want := max(end, before)
			_, n := q.SendUpTo(end, &sent)
			if !bytes.Equal(sent.Bytes(), all[:want]) || n != want-before || q.End() != int64(len(all)) ||
				q.IsEmpty() != (want == q.End()) {
				t.Fatalf("up to %d: %d of %d bytes are sent, want %d", end, sent.Len(), len(all), want)
			}
		}
	}
}
