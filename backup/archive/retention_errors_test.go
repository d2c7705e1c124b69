package archive

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/objectstore"
)

// interruptedStore fails all listings and deletions after the first few.
type interruptedStore struct {
	objectstore.Store
	callsLeft int
}

func (s *interruptedStore) List(ctx context.Context, dir, after string) ([]objectstore.Entry, error) {
	s.callsLeft--
	if s.callsLeft < 0 {
		return nil, objectstore.ErrUnavailable
	}
	return s.Store.List(ctx, dir, after)
}

func (s *interruptedStore) Delete(ctx context.Context, name string) error {
	s.callsLeft--
	if s.callsLeft < 0 {
		return objectstore.ErrUnavailable
	}
	return s.Store.Delete(ctx, name)
}

// An outage, a shutdown and a crash all end an audit between two calls.
func TestInterruptedRetentionKeepsThePeriod(t *testing.T) {
	settings := Settings{Retention: time.Second}
	for calls, isComplete := 0, false; !isComplete; calls++ {
		g := storeWith(t, "9 9-10 10-11 11 11-12 12-13")
		interrupted := groupStore{&interruptedStore{g.store, calls}, g.groupID}
		err := interrupted.audit(t.Context(), at(13), settings)
		if err != nil && !errors.Is(err, objectstore.ErrUnavailable) {
			t.Fatal(err)
		}
		isComplete = err == nil
		s, err := Reader{Store: g.store}.Summarize(t.Context(), g.groupID)
		if err != nil || len(s.Gaps) > 0 || len(s.Ranges) != 1 || s.Ranges[0].Last != at(13) {
			t.Fatalf("after %d calls Summarize = %+v, %v", calls, s, err)
		}
		if err := g.audit(t.Context(), at(13), settings); err != nil {
			t.Fatal(err)
		}
		if c, err := g.catalog(t.Context()); err != nil || len(c.objects) != 3 {
			t.Errorf("after %d calls the next audit leaves %+v, %v; want the last base and its increments", calls, c, err)
		}
	}
}
