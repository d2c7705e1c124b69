package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
	"github.com/redoubt-db/redoubt/internal/objectstore"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

var errOutage = errors.New("outage")

// faultyStore passes each call, as a method and a name, to a function that may fail it.
type faultyStore struct {
	objectstore.Store
	check func(call string) error
}

func (s faultyStore) Put(ctx context.Context, name string, r io.Reader) error {
	if err := s.check("Put " + name); err != nil {
		return err
	}
	return s.Store.Put(ctx, name, r)
}

func (s faultyStore) List(ctx context.Context, folder, after string) ([]objectstore.Entry, error) {
	if err := s.check("List " + folder); err != nil {
		return nil, err
	}
	return s.Store.List(ctx, folder, after)
}

func (s faultyStore) Delete(ctx context.Context, name string) error {
	if err := s.check("Delete " + name); err != nil {
		return err
	}
	return s.Store.Delete(ctx, name)
}

func (g groupStore) failing(method string) groupStore {
	return groupStore{faultyStore{g.store, func(call string) error {
		if strings.HasPrefix(call, method) {
			return errOutage
		}
		return nil
	}}, g.groupID}
}

// failEachStep runs work once for each of its calls of step, and fails only that call.
func failEachStep(t *testing.T, work func(step func() error) error) {
	t.Helper()
	for failing := 1; ; failing++ {
		steps := 0
		err := work(func() error {
			if steps++; steps == failing {
				return errOutage
			}
			return nil
		})
		if steps < failing {
			wantError(t, err, "<nil>")
			return
		}
		wantError(t, err, errOutage.Error())
	}
}

func errOf[T any](_ T, err error) error { return err }

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q in it", err, want)
	}
}

func TestFailedListingIsNotTakenForGap(t *testing.T) {
	g, ctx := storeWith(t, ""), t.Context()
	putHeader(t, g.store, objectHeader{Group: g.groupID, Shard: 1, To: at(10), Slots: "0-16383"})
	listShards := func(r Reader) error { return errOf(r.Shards(ctx, time.Unix(10, 0))) }
	for _, read := range []func(Reader) error{
		listShards,
		func(r Reader) error { return errOf(r.Summarize(ctx, g.groupID)) },
		func(r Reader) error {
			_, _, err := r.Verify(ctx, g.groupID)
			return err
		},
	} {
		failEachStep(t, func(step func() error) error {
			store := faultyStore{g.store, func(string) error { return step() }}
			return read(Reader{Store: store, OnProgress: func(string, int64, int64) {}})
		})
	}
	wantError(t, listShards(Reader{Store: unreachableStore{g.store}}), at(10).name()+": "+objectstore.ErrUnavailable.Error())
}

type steppingWriter func() error

func (step steppingWriter) Write(p []byte) (int, error) { return len(p), step() }

func TestIncompleteObjectIsAnError(t *testing.T) {
	key := newIdentity(t).Recipient().String()
	failEachStep(t, func(step func() error) error {
		return writeEncrypted(steppingWriter(step), key, compress.Fast, func(io.Writer) error { return step() })
	})
	failEachStep(t, func(step func() error) error {
		long := &objectHeader{Writer: strings.Repeat("x", 300<<10)} // more than a block
		return writeObject(steppingWriter(step), long, "", compress.Fast, func(io.Writer) error { return step() })
	})
	wantError(t, writeEncrypted(io.Discard, "no-key", compress.Fast, nil), "line 1")
}

func TestAuditInFailingStore(t *testing.T) {
	g, ctx := storeWith(t, "10 10-15 15 15-20 20 20-25 25 25-30 30 30-35"), t.Context()
	audit := func(g groupStore, tip int) error { return g.audit(ctx, at(tip), Settings{Retention: time.Second}) }
	wantError(t, errors.Join(g.putDeletion(ctx, Deletion{At: at(12)}), g.putDeletion(ctx, Deletion{At: at(32)})), "<nil>")
	wantError(t, audit(g.failing("List"), 20), "cannot list the backup")
	wantError(t, audit(g.failing("Delete"), 20), "cannot delete an expired object")
	wantError(t, audit(g, 20), "<nil>")
	if list, err := g.deletions(ctx); len(list) != 1 || list[0].At != at(32) {
		t.Errorf("the remaining deletions are %v, %v", list, err)
	}

	wantError(t, audit(g.failing("Put"), 35), "<nil>")
	bases, _ := g.list(ctx, baseFolder, 0)
	if markers, _ := g.markers(ctx); len(bases) != 1 || len(markers) != 1 {
		t.Errorf("a full store keeps the bases %v and the markers %v", bases, markers)
	}
}

func TestFailedAuditIsRepeatedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &uploadChain{uploader: NewUploader(Options{Log: slog.New(slog.DiscardHandler)})}
		for _, want := range []time.Duration{time.Second, 2 * time.Second} {
			c.job.start(t.Context(), c.uploader.wake, func(context.Context) jobResult { return jobResult{isAudit: true, err: errOutage} })
			synctest.Wait()
			if c.collectJob(Settings{UploadInterval: time.Second}); time.Until(c.nextAuditAt) != want {
				t.Errorf("the next audit is in %v, want %v", time.Until(c.nextAuditAt), want)
			}
		}
	})
}

func TestUploaderNeedsStoreQuorumAndState(t *testing.T) {
	g, ctx := storeWith(t, "1"), t.Context()
	u := uploaderAfter(t, 20)
	u.o.OpenStore = func(string, string) (objectstore.Store, error) { return nil, errOutage }
	wantError(t, u.upload(ctx, true), errOutage.Error())
	wantError(t, errOf(u.observe(ctx)), errOutage.Error())
	u.store = g.failing("Put")
	wantError(t, errOf(u.observe(ctx)), "could not upload after a failover")

	waiting, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	u.o.ReadIndex = func(func(error)) { cancel(errStalled) }
	wantError(t, u.upload(waiting, true), errStalled.Error())

	wantError(t, u.o.Machine.Close(), "<nil>")
	closed := errOf(u.o.Machine.Checkpoint()).Error()
	wantError(t, u.checkHistory(at(1), 0, false), closed)
	u.store = storeWith(t, "")
	wantError(t, u.upload(ctx, true), closed)
}

func TestHangingStoreDoesNotDelayShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := faultyStore{storeWith(t, "").store, func(call string) error {
			if strings.HasPrefix(call, "Put") {
				<-t.Context().Done()
			}
			return t.Context().Err()
		}}
		m := simulate.NewStandalone(t)
		u := NewUploader(Options{
			Machine: m.Machine, Log: slog.New(slog.DiscardHandler), AwaitSync: func() {},
			IsLeader: func() bool { return true }, HasDiverged: func() bool { return false },
			Settings:  func() Settings { return Settings{URL: "store", UploadInterval: time.Hour} },
			OpenStore: func(string, string) (objectstore.Store, error) { return store, nil },
		})
		u.Start()
		synctest.Wait() // until the base hangs
		m.Do("SET", "k", "v")
		began := time.Now()
		u.Stop(time.Second)
		u.Wait()
		if s := u.Status(); time.Since(began) != time.Second || s.FailureCount != 0 {
			t.Errorf("after %v: %+v", time.Since(began), s)
		}
	})
}

func TestClosedChainRunsNoJob(t *testing.T) {
	var c uploadChain
	var hasEnded atomic.Bool
	c.job.start(t.Context(), func() {}, func(ctx context.Context) jobResult {
		<-ctx.Done()
		hasEnded.Store(true)
		return jobResult{}
	})
	if c.close(); !hasEnded.Load() {
		t.Error("the job still runs")
	}
}

func TestSlowStoreIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := NewUploader(Options{Settings: func() Settings { return Settings{URL: "store"} }})
		inTime, overdue := time.Now().Add(1-overdueAfter), time.Now().Add(-1-overdueAfter)
		for want, progress := range map[string]uploadProgress{
			"":                    {isLeader: true, upToDateAt: inTime, verificationDueAt: inTime},
			"changes have waited": {isLeader: true, upToDateAt: overdue, verificationDueAt: inTime},
			"no base backup":      {isLeader: true, upToDateAt: inTime, verificationDueAt: overdue},
			"the listing":         {isLeader: true, upToDateAt: inTime, verificationDueAt: overdue, isVerified: true},
		} {
			u.progress = progress
			if got := u.Status().Problem; !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("the problem is %q, want %q", got, want)
			}
		}
	})
}
