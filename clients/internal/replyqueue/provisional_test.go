package replyqueue

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
)

type recorder struct{ bytes.Buffer }

func (r *recorder) Give(piece []byte) { r.Write(piece) }

func TestOnlyFinalRepliesAreSent(t *testing.T) {
	for seed := range uint64(300) {
		q := Queue{Spares: &Spares{}}
		var sent recorder
		var open []*Provisional
		r, want := rand.New(rand.NewPCG(seed, 0)), ""
		finalize := func(p *Provisional) { p.Reply, p.IsFinal = bytes.ReplaceAll(p.Reply, []byte("?"), []byte("<>")), true }
		for range 60 {
			switch n := r.IntN(3); r.IntN(5) {
			case 0:
				q.AddEncoded([]byte("ab"))
				want += "ab"
			case 1:
				q.AddPieces([][]byte{[]byte("long")})
				q.AddEncoded([]byte("."))
				want += "long."
			case 2:
				open = append(open, &Provisional{Reply: bytes.Repeat([]byte("?"), n)})
				q.AddProvisional(open[len(open)-1])
				want += strings.Repeat("<>", n)
			case 3:
				q.SendUpTo(q.End()-int64(n), &sent)
			case 4:
				if len(open) > 0 {
					finalize(open[r.IntN(len(open))])
				}
			}
		}
		for _, p := range open {
			finalize(p)
		}
		if q.SendUpTo(q.End(), &sent); sent.String() != want || len(q.provisional) > 0 {
			t.Fatalf("seed %d:\n got %s\nwant %s", seed, sent.String(), want)
		}
	}
}
