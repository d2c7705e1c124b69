package keyspace

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// longString compares a string that commands change in part with a plain byte slice.
type longString struct {
	t    *testing.T
	rand *rand.Rand
	want []byte
}

func (s *longString) reach(n int) {
	s.want = append(s.want, make([]byte, max(0, n-len(s.want)))...)
}

func (s *longString) step(tx *Tx) {
	key, at := []byte("s"), s.rand.IntN(len(s.want)+50)
	switch s.rand.IntN(4) {
	case 0:
		bit, offset := byte(s.rand.IntN(2)), int64(at*8+s.rand.IntN(8))
		before := bitOf(s.want, offset)
		if old, err := tx.SetBit(key, offset, bit); err != nil || old != before {
			s.t.Fatalf("SETBIT %d = %d, %v; want %d", offset, old, err, before)
		}
		s.reach(at + 1)
		storeBits(s.want, offset, 1, uint64(bit))
	case 1:
		part := bytes.Repeat([]byte{byte(s.rand.Uint32())}, 1+s.rand.IntN(30))
		s.reach(at + len(part))
		copy(s.want[at:], part)
		if n, err := tx.SetRange(key, int64(at), part); err != nil || n != len(s.want) {
			s.t.Fatalf("SETRANGE = %d, %v; want %d", n, err, len(s.want))
		}
	case 2:
		tail := bytes.Repeat([]byte{byte(s.rand.Uint32())}, s.rand.IntN(90))
		s.want = append(s.want, tail...)
		if n, err := tx.Append(key, tail); err != nil || n != len(s.want) {
			s.t.Fatalf("APPEND = %d, %v; want %d", n, err, len(s.want))
		}
	default:
		if s.rand.IntN(2) == 0 {
			s.farFields(tx)
			return
		}
		set := BitfieldOp{Action: FieldSet, WidthBits: uint(1 + s.rand.IntN(63)), BitOffset: int64(at*8 + s.rand.IntN(8)), Value: 1}
		see := BitfieldOp{Action: FieldGet, WidthBits: 20, BitOffset: max(0, set.BitOffset-int64(s.rand.IntN(100)))}
		before := set.read(s.want)
		s.reach(int(set.BitOffset+int64(set.WidthBits)+7) / 8)
		storeBits(s.want, set.BitOffset, set.WidthBits, 1)
		out, err := tx.Bitfield(key, []BitfieldOp{set, see})
		if err != nil || out[0].Value != before || out[1].Value != see.read(s.want) {
			s.t.Fatalf("BITFIELD = %v, %v; want %d and %d", out, err, before, see.read(s.want))
		}
	}
}

// farFields is a BITFIELD with fields anywhere in the string, or beyond its end.
func (s *longString) farFields(tx *Tx) {
	var ops []BitfieldOp
	for range 1 + s.rand.IntN(5) {
		ops = append(ops, BitfieldOp{Action: FieldGet + BitfieldAction(s.rand.IntN(2)), WidthBits: uint(1 + s.rand.IntN(63)),
			BitOffset: int64(s.rand.IntN(8*len(s.want) + 99)), Value: s.rand.Int64N(2)})
	}
	for _, op := range ops {
		if op.Action == FieldSet {
			s.reach(int(op.BitOffset+int64(op.WidthBits)+7) / 8)
		}
	}
	out, err := tx.Bitfield([]byte("s"), ops)
	if err != nil {
		s.t.Fatal(err)
	}
	for i, op := range ops {
		if before := op.read(s.want); out[i].Value != before {
			s.t.Fatalf("operation %d of %v = %d, want %d", i, ops, out[i].Value, before)
		}
		if op.Action == FieldSet {
			storeBits(s.want, op.BitOffset, op.WidthBits, uint64(op.Value))
		}
	}
}

// TestLongStringModel: a long string that is changed in part equals one that is written as a whole
// each time, at every revision and after a restart.
func TestLongStringModel(t *testing.T) {
	for seed := range uint64(4) {
		r := newRig(t, seed)
		m := &longString{t: t, rand: rand.New(rand.NewPCG(seed, 3)), want: bytes.Repeat([]byte("long"), 3000)}
		r.apply(1000, func(tx *Tx) { tx.SetRange([]byte("s"), 0, m.want) })
		history := map[uint64][]byte{r.store.Revision(): bytes.Clone(m.want)}
		for i := range 200 {
			r.apply(1000, func(tx *Tx) {
				for range 1 + m.rand.IntN(3) {
					m.step(tx)
				}
			})
			history[r.store.Revision()] = bytes.Clone(m.want)
			if i == 100 {
				r.restart()
			}
		}
		r.restart()
		for rev, want := range history {
			v, err := r.space.At(0, rev)
			if err != nil {
				t.Fatal(err)
			}
			if got, _, err := v.String([]byte("s")); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("seed %d: at %d the string has %d bytes, %v, want %d that are not all the same",
					seed, rev, len(got), err, len(want))
			}
		}
	}
}

// TestLongStringInOneTransaction: the bytes that a transaction writes depend on its changes of a
// long string, and not on the string's length. This includes a BITFIELD whose fields are far apart.
// HISTORY shows each step.
func TestLongStringInOneTransaction(t *testing.T) {
	const length, bits, limit = 64 << 10, 3000, 8 << 20
	key := []byte("s")
	for name, change := range map[string]func(tx *Tx){
		"SETBIT": func(tx *Tx) {
			for i := range bits {
				if _, err := tx.SetBit(key, int64(i*170), 1); err != nil {
					t.Fatal(err)
				}
			}
		},
		"BITFIELD": func(tx *Tx) {
			var ops []BitfieldOp
			for i := range bits {
				ops = append(ops, BitfieldOp{Action: FieldSet, WidthBits: 1, BitOffset: int64(i * 170), Value: 1})
			}
			if _, err := tx.Bitfield(key, ops); err != nil {
				t.Fatal(err)
			}
		},
	} {
		r := newRig(t, 1)
		r.apply(1000, func(tx *Tx) {
			if _, err := tx.SetRange(key, length-1, []byte("x")); err != nil {
				t.Fatal(err)
			}
			change(tx)
		})
		if n := r.store.MemtableBytesWritten(); n > limit {
			t.Errorf("%s: %d bytes were written, want %d at most", name, n, limit)
		}
		view, versions := r.space.View(0, 1000, 1000, true), 0
		if err := view.History(key, HistoryRange{}, func(v mvcc.KeyVersion, value []byte) {
			if n := CountBits(value, 0, length*8-1); v.IsTombstone || len(value) != length || n != int64(versions+4) {
				t.Fatalf("%s: version %d has %d bytes and %d ones", name, versions, len(value), n)
			}
			versions++
		}); err != nil || versions != bits+1 {
			t.Errorf("%s: %d versions, %v", name, versions, err)
		}
	}
}
