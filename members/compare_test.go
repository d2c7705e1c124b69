package members

import (
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/mvcc"
)

func TestCompareHashes(t *testing.T) {
	type reported = map[uint64][]mvcc.RevisionHash
	at := func(pairs ...uint64) (list []mvcc.RevisionHash) {
		for i := 0; i < len(pairs); i += 2 {
			list = append(list, mvcc.RevisionHash{Revision: pairs[i], ChainHash: pairs[i+1]})
		}
		return list
	}
	a, b := nodeid.Local(1), nodeid.Local(2)
	for _, c := range []struct {
		what     string
		reported reported
		revision uint64
		differ   []uint64
	}{
		{"alone", reported{1: at(5, 50)}, 0, nil},
		{"no revision in common", reported{1: at(5, 50), 2: at(6, 60)}, 0, nil},
		{"equal", reported{1: at(4, 40, 5, 50), 2: at(5, 50, 6, 60), 3: at(5, 50)}, 5, nil},
		{"the newest counts", reported{1: at(4, 40, 5, 50), 2: at(4, 40, 5, 50)}, 5, nil},
		{"that which more have counts", reported{1: at(4, 40, 5, 50), 2: at(4, 40, 5, 51), 3: at(4, 41)}, 4, []uint64{3}},
		{"one of three", reported{1: at(5, 51), 2: at(5, 50), 3: at(5, 50)}, 5, []uint64{1}},
		{"two of five", reported{1: at(5, 51), 2: at(5, 50), 3: at(5, 50), 4: at(5, 50), 5: at(5, 52)}, 5, []uint64{1, 5}},
		{"two, and none to decide", reported{7: at(5, 51), 2: at(5, 50)}, 5, []uint64{2, 7}},
		{"local members do not outvote voters", reported{1: at(5, 51), 2: at(5, 50), 3: at(5, 50), a: at(5, 51), b: at(5, 51)}, 5,
			[]uint64{1, a, b}},
		{"nor choose the revision", reported{1: at(4, 40, 5, 50), 2: at(5, 50), a: at(4, 40), b: at(4, 40)}, 5, nil},
		{"only local members", reported{a: at(5, 50), b: at(5, 50)}, 5, nil},
		{"three opinions", reported{1: at(5, 51), 2: at(5, 50), 3: at(5, 52)}, 5, []uint64{1, 2, 3}},
	} {
		if got := compareHashes(c.reported); got.revision != c.revision || !slices.Equal(got.divergentNodes, c.differ) {
			t.Errorf("%s: at %d differ %v, want at %d %v", c.what, got.revision, got.divergentNodes, c.revision, c.differ)
		}
	}
}
