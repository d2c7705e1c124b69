package archive

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/sm"
)

func TestDeletionsOfAllReleasesAreListedOnce(t *testing.T) {
	g, ctx := storeWith(t, "10 10-15"), t.Context()
	c := &uploadChain{uploader: NewUploader(Options{Log: slog.New(slog.DiscardHandler)}), group: g}
	flushes := []sm.Flush{
		{Revision: 12, Second: 12, Databases: []uint32{3}, Client: []byte("a\n\xff")},
		{Revision: 13, Second: 12, Databases: []uint32{0, 1}, IsSwap: true},
	}
	for n := range 2 { // the second leader repeats the upload, with more changes
		first := Point{Time: 12_000, Index: uint64(20 + n), Revision: 12}
		err := c.put(ctx, &backupObject{isFlushList: true, to: first}, &objectHeader{Group: g.groupID, To: first}, "",
			func(w io.Writer) error { return json.NewEncoder(w).Encode(flushes[:n+1]) })
		wantError(t, err, "<nil>")
	}
	wantError(t, g.putDeletion(ctx, Deletion{At: Point{Time: 11_000, Revision: 11}}), "<nil>") // as 0.13.0 does
	damaged := backupObject{isFlushList: true, to: Point{Time: 14_000, Revision: 14}}
	wantError(t, g.store.Put(ctx, g.path(damaged.name()), strings.NewReader("x")), "<nil>")

	list, err := Reader{Store: g.store, OnProgress: func(string, int64, int64) {}}.readDeletions(ctx, g)
	want := []string{
		"FLUSHALL, FLUSHDB or SWAPDB at 1970-01-01T00:00:11Z (revision 11); undo with --to-revision 10; the second before is",
		`Flush of database 3 by "a\n\xff" at 1970-01-01T00:00:12Z (revision 12); undo with --to-revision 11;`,
		"Swap of databases 0 1 at 1970-01-01T00:00:12Z (revision 13); undo with --to-revision 12;",
		"FLUSHALL, FLUSHDB or SWAPDB at 1970-01-01T00:00:14Z (revision 14), and perhaps more (the object is damaged",
	}
	if err != nil || len(list) != len(want) {
		t.Fatalf("the list is %v, %v", list, err)
	}
	for i, d := range list {
		if got := fmt.Sprint(d); !strings.HasPrefix(got, want[i]) {
			t.Errorf("line %d is %s, want %s", i, got, want[i])
		}
	}
}

func TestMassDeletions(t *testing.T) {
	for _, c := range []struct {
		before, after int64
		isMass        bool
	}{{999, 0, false}, {1000, 0, true}, {50_000, 45_001, false}, {50_000, 45_000, true}, {0, 5000, false}} {
		cp := checkpoint{header: objectHeader{KeyCount: &c.after}}
		if d, ok := cp.deletionSince(&objectHeader{To: at(5), KeyCount: &c.before}); ok != c.isMass {
			t.Errorf("from %d to %d keys: %s, %t", c.before, c.after, d, ok)
		}
	}
}

func FuzzDeletionName(f *testing.F) {
	f.Add(Deletion{At: at(5)}.name())
	f.Add(Deletion{At: at(5), KeyCount: 1000}.name())
	f.Fuzz(func(t *testing.T, name string) {
		if d, ok := parseDeletion(name); ok && d.name() != name {
			t.Errorf("%q is read as %s", name, d.name())
		}
	})
}
