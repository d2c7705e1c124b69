package ranked

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"testing"
)

// A copy has the entries of its source, and stays when that is freed.
func TestCopyFrom(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 2))
	text := func() []byte {
		return bytes.Repeat([]byte{byte(rng.Uint32())}, []int{0, 5, 70, inlineMax + 1}[rng.IntN(4)])
	}
	for _, l := range []EntryLayout{Hashed, Scored, Positional} {
		for _, n := range []int{0, 1, 30, 3000} {
			from, to, m, r := newWorld(false), newWorld(false), &model{layout: l}, Make(l)
			for range n {
				e := Entry{OrderKey: rng.Uint64N(1 << 20), Name: text(), Value: text(), RevMain: rng.Uint64N(100)}
				m.put(e)
				from.f.Put(&r, &e)
			}
			from.f.Offload(&r, 0, 1000, 50)
			from.add(r, m)
			from.add(from.f.Clone(r), m)
			from.add(from.f.CopyFrom(from.f, r), m)
			to.add(to.f.CopyFrom(from.f, r), m)
			if wrong := cmp.Or(from.check(), m.differs(from.f, *from.roots[2]), from.finish(), to.check(), m.differs(to.f, *to.roots[0]),
				to.finish()); wrong != "" {
				t.Errorf("layout %d, %d entries: %s", l, n, wrong)
			}
		}
	}
}
