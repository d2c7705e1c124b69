package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
	"github.com/redoubt-db/redoubt/internal/objectstore"
)

// storeWith returns a group's folder with the objects in the notation of objectsOf.
func storeWith(t *testing.T, objects string) groupStore {
	store, err := objectstore.Open(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	g := groupStore{store, 7}
	for _, o := range objectsOf(objects) {
		var content bytes.Buffer
		err := writeObject(&content, &objectHeader{Group: 7, From: o.from, To: o.to}, "", compress.Fast,
			func(io.Writer) error { return nil })
		if err == nil {
			err = store.Put(t.Context(), g.path(o.name()), &content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return g
}

// observedStore calls a function after each deletion.
type observedStore struct {
	objectstore.Store
	afterDelete func()
}

func (s observedStore) Delete(ctx context.Context, name string) error {
	defer s.afterDelete()
	return s.Store.Delete(ctx, name)
}

func TestRetentionIsNoGap(t *testing.T) {
	const objects = "10 10-11 11-12 12-13 13 13-14 14-15 15 15-16 16-17"
	verify := func(g groupStore, onProgress func()) {
		t.Helper()
		r := Reader{Store: g.store, OnProgress: func(string, int64, int64) { onProgress() }}
		s, damaged, err := r.Verify(t.Context(), g.groupID)
		if err != nil || len(damaged)+len(s.Gaps) > 0 || len(s.Ranges) != 1 || s.Ranges[0].Last != at(17) {
			t.Fatalf("Verify = %+v, %v, %v", s, damaged, err)
		}
		if s, err := r.Summarize(t.Context(), g.groupID); err != nil || len(s.Gaps) > 0 {
			t.Fatalf("Summarize = %+v, %v", s, err)
		}
	}
	expire := func(g groupStore, retention time.Duration) {
		if err := g.audit(t.Context(), at(17), Settings{Retention: retention}); err != nil {
			t.Fatal(err)
		}
	}

	g, deletions := storeWith(t, objects), 0
	observed := groupStore{observedStore{g.store, func() { deletions++; verify(g, func() {}) }}, g.groupID}
	expire(observed, 3*time.Second)
	expire(observed, time.Second)
	if markers, _ := g.markers(t.Context()); deletions != 8 || len(markers) != 1 {
		t.Errorf("%d deletions have left the markers %v, want 7 objects and the first marker", deletions, markers)
	}

	// Objects that are not downloaded ahead disappear between the listing and their turn.
	many := "1"
	for i := 1; i < 17; i++ {
		many += fmt.Sprintf(" %d-%d %d", i, i+1, i+1)
	}
	g = storeWith(t, many)
	verify(g, func() { expire(g, time.Second) })

	// A base that is lost for another reason is still a gap.
	g = storeWith(t, objects)
	expire(g, 3*time.Second)
	if err := g.store.Delete(t.Context(), g.path(baseFolder+at(13).name())); err != nil {
		t.Fatal(err)
	}
	if s, err := (Reader{Store: g.store}).Summarize(t.Context(), g.groupID); err != nil || len(s.Gaps) != 1 {
		t.Errorf("without the oldest base Summarize = %+v, %v", s, err)
	}
}

// unreachableStore fails every download.
type unreachableStore struct{ objectstore.Store }

func (unreachableStore) Get(context.Context, string, int64) (io.ReadCloser, error) {
	return nil, objectstore.ErrUnavailable
}

func TestUnreachableIsNotDamaged(t *testing.T) {
	g := storeWith(t, "10 10-11")
	r := Reader{Store: unreachableStore{g.store}, OnProgress: func(string, int64, int64) {}}
	if s, damaged, err := r.Verify(t.Context(), g.groupID); !errors.Is(err, objectstore.ErrUnavailable) || len(damaged)+len(s.Gaps) > 0 {
		t.Errorf("Verify = %+v, %v, %v", s, damaged, err)
	}
}

func TestDowntimeDoesNotCount(t *testing.T) {
	c := newCatalog(objectsOf("10 10-15 15-20 20-900 900 900-905"))
	for retention, want := range map[time.Duration]int{3: 902, 5: 900, 14: 891, 16: 19, 25: 10, 30: 5} {
		if got := c.cutoff(at(905), retention*time.Second, 10*time.Second); got != at(want).Time {
			t.Errorf("a retention of %d s begins at %d, want %d", retention, got, at(want).Time)
		}
	}
}
