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

func (m *longString) reach(n int) {
	m.want = append(m.want, make([]byte, max(0, n-len(m.want)))...)
}

func (m *longString) step(tx *Tx) {
	key, at := []byte("s"), m.rand.IntN(len(m.want)+50)
	switch m.rand.IntN(4) {
	case 0:
		bit, offset := byte(m.rand.IntN(2)), int64(at*8+m.rand.IntN(8))
		before := bitOf(m.want, offset)
		if old, err := tx.SetBit(key, offset, bit); err != nil || old != before {
			m.t.Fatalf("SETBIT %d = %d, %v; want %d", offset, old, err, before)
		}
		m.reach(at + 1)
		storeBits(m.want, offset, 1, uint64(bit))
	case 1:
		part := bytes.Repeat([]byte{byte(m.rand.Uint32())}, 1+m.rand.IntN(30))
		m.reach(at + len(part))
		copy(m.want[at:], part)
		if n, err := tx.SetRange(key, int64(at), part); err != nil || n != len(m.want) {
			m.t.Fatalf("SETRANGE = %d, %v; want %d", n, err, len(m.want))
		}
	case 2:
		tail := bytes.Repeat([]byte{byte(m.rand.Uint32())}, m.rand.IntN(90))
		m.want = append(m.want, tail...)
		if n, err := tx.Append(key, tail); err != nil || n != len(m.want) {
			m.t.Fatalf("APPEND = %d, %v; want %d", n, err, len(m.want))
		}
	default:
		if m.rand.IntN(2) == 0 {
			m.farFields(tx)
			return
		}
		set := BitfieldOp{Action: FieldSet, WidthBits: uint(1 + m.rand.IntN(63)), BitOffset: int64(at*8 + m.rand.IntN(8)), Value: 1}
		see := BitfieldOp{Action: FieldGet, WidthBits: 20, BitOffset: max(0, set.BitOffset-int64(m.rand.IntN(100)))}
		before := set.read(m.want)
		m.reach(int(set.BitOffset+int64(set.WidthBits)+7) / 8)
		storeBits(m.want, set.BitOffset, set.WidthBits, 1)
		out, err := tx.Bitfield(key, []BitfieldOp{set, see})
		if err != nil || out[0].Value != before || out[1].Value != see.read(m.want) {
			m.t.Fatalf("BITFIELD = %v, %v; want %d and %d", out, err, before, see.read(m.want))
		}
	}
}

// farFields is a BITFIELD with fields anywhere in the string, or beyond its end.
func (m *longString) farFields(tx *Tx) {
	var ops []BitfieldOp
	for range 1 + m.rand.IntN(5) {
		ops = append(ops, BitfieldOp{Action: FieldGet + BitfieldAction(m.rand.IntN(2)), WidthBits: uint(1 + m.rand.IntN(63)),
			BitOffset: int64(m.rand.IntN(8*len(m.want) + 99)), Value: m.rand.Int64N(2)})
	}
	for _, op := range ops {
		if op.Action == FieldSet {
			m.reach(int(op.BitOffset+int64(op.WidthBits)+7) / 8)
		}
	}
	out, err := tx.Bitfield([]byte("s"), ops)
	if err != nil {
		m.t.Fatal(err)
	}
	for i, op := range ops {
		if before := op.read(m.want); out[i].Value != before {
			m.t.Fatalf("operation %d of %v = %d, want %d", i, ops, out[i].Value, before)
		}
		if op.Action == FieldSet {
			storeBits(m.want, op.BitOffset, op.WidthBits, uint64(op.Value))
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
