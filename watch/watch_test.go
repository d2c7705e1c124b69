package watch

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// block returns a block of these changes: "db:key" changes a key, "db" a whole database, and
// "db/db" exchanges two databases.
func block(after, to uint64, changes ...string) *ChangeBlock {
	b := &ChangeBlock{StartsAfterRev: mvcc.Revision{Main: after, Sub: math.MaxUint32}, LastMainRev: to}
	for i, text := range changes {
		db, key, keyed := strings.Cut(text, ":")
		db, with, swap := strings.Cut(db, "/")
		c := Change{Rev: mvcc.Revision{Main: after + 1, Sub: uint32(i)}, IsDBSwap: swap, WholeDatabase: !keyed,
			KeyOffset: uint32(len(b.EncodedFields))}
		n, _ := strconv.Atoi(db)
		m, _ := strconv.Atoi(with)
		c.Database, c.OtherDatabase = uint32(n), uint32(m)
		b.EncodedFields = append(b.EncodedFields, key...)
		c.KeyEndOffset = uint32(len(b.EncodedFields))
		b.Changes = append(b.Changes, c)
	}
	return b
}

func TestNames(t *testing.T) {
	b := block(0, 1, "0:user:7", "1:user:7", "0:us", "0:", "2", "0/3")
	for _, test := range []struct{ name, options, wants string }{
		{"__changes__", "", "0:user:7 1:user:7 0:us 0: 2 0/3"},
		{"__changes+prev__", "prev", "0:user:7 1:user:7 0:us 0: 2 0/3"},
		{"__changes+keys+progress__@0__", "keys progress", "0:user:7 0:us 0: 0/3"},
		{"__changes__@3__", "", "0/3"},
		{"__changes__@2__:x", "", "2"},
		{"__changes__:user:*", "", "0:user:7 1:user:7 2 0/3"},
		{"__changes__:us", "", "0:us 2 0/3"},
		{"__changes__:*7", "", "0:user:7 1:user:7 2 0/3"},
		{"__changes__@1__:*", "", "1:user:7"},
		{"__changes__:", "", "0: 2 0/3"},
		{"__changes__x", "no", ""},
		{"__changes__@x__", "no", ""},
		{"__changes__@1", "no", ""},
		{"__changes+old__", "no", ""},
		{"__changes+__", "no", ""},
		{"__changes", "no", ""},
		{"__changesprev__", "no", ""},
		{"_changes__", "no", ""},
	} {
		n, ok := Parse([]byte(test.name))
		var options []string
		for option, on := range map[string]bool{"no": !ok, "prev": n.WithOldValues, "keys": n.KeysOnly} {
			if on {
				options = append(options, option)
			}
		}
		if n.WithProgress {
			options = append(options, "progress")
		}
		if got := strings.Join(options, " "); got != test.options {
			t.Errorf("%s has options %q, want %q", test.name, got, test.options)
		}
		if !ok {
			continue
		}
		if !IsName([]byte(test.name)) {
			t.Errorf("%s is no name", test.name)
		}
		var wants []string
		for i, text := range []string{"0:user:7", "1:user:7", "0:us", "0:", "2", "0/3"} {
			if n.selects(b, &b.Changes[i], &feedReadUsage{}) {
				wants = append(wants, text)
			}
		}
		if got := strings.Join(wants, " "); got != test.wants {
			t.Errorf("%s wants %q, want %q", test.name, got, test.wants)
		}
	}
}

// TestRing compares a ring with a list of all blocks that it was ever given. Find must return the
// right block, and must find the newest ones.
func TestRing(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	r := ChangeRing{CapacityBytes: 5000}
	var all []*ChangeBlock
	end := uint64(0)
	for range 2000 {
		switch rnd.IntN(50) {
		case 0:
			all, end = nil, rnd.Uint64N(1000)
			r.Reset(end)
		default:
			b := block(end, end+1+rnd.Uint64N(3), "0:"+strings.Repeat("k", rnd.IntN(1000)))
			if b.HasOldValues = rnd.IntN(2) == 0; rnd.IntN(100) == 0 {
				b.EncodedFields = make([]byte, 6000)
			}
			r.Add(b)
			all, end = append(all, b), b.LastMainRev
		}
		if r.End() != end {
			t.Fatalf("the ring ends at %d, want %d", r.End(), end)
		}
		size := 0
		for i := len(all) - 1; i >= 0; i-- {
			size += all[i].Size()
			for _, after := range []mvcc.Revision{
				all[i].StartsAfterRev, {Main: all[i].StartsAfterRev.Main + 1, Sub: 3}, {Main: all[i].LastMainRev, Sub: 0},
			} {
				want := all[i]
				if size > r.CapacityBytes {
					want = nil
				}
				if got := r.Find(after, false); got != want {
					t.Fatalf("behind %v the ring has %v, want %v", after, show(got), show(want))
				}
				if got := r.Find(after, true); want != nil && (got == want) != want.HasOldValues {
					t.Fatalf("behind %v the ring has %v with old values", after, show(got))
				}
			}
			if size > r.CapacityBytes {
				break
			}
		}
		if got := r.Find(mvcc.Revision{Main: end, Sub: math.MaxUint32}, false); got != nil {
			t.Fatalf("behind its end the ring has %v", show(got))
		}
	}
}

func show(b *ChangeBlock) string {
	if b == nil {
		return "nothing"
	}
	return fmt.Sprintf("(%v, %d]", b.StartsAfterRev, b.LastMainRev)
}
