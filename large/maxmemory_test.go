package large

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func TestResultOverMaxmemoryLocksAllDatabases(t *testing.T) {
	for limit, want := range map[string]bool{"1gb": false, "1kb": true} {
		j, f := newResult(t, "--maxmemory "+limit)
		locksAll := false
		j.ID, j.o.Context = 1, t.Context()
		j.o.Writer = startWriter(t, func(_ uint64, db uint32) { locksAll = db == mvcc.AllDatabases })
		if err := j.proposeParts(f); err != nil || locksAll != want {
			t.Errorf("with maxmemory %s, all databases are locked: %v, %v", limit, locksAll, err)
		}
	}
}

type raftMachine struct{ *sm.Machine }

func (m raftMachine) Prepare() (replica.SnapshotSource, error) { return m.Machine.Prepare() }

// startWriter returns the log of an empty single node.
func startWriter(t *testing.T, onDatabaseLock func(job uint64, db uint32)) *commit.Writer {
	set, address := talk.Configure(t, "--write-timeout", "60000")
	log, started := slog.New(slog.DiscardHandler), make(chan struct{})
	w := commit.New(commit.Options{Conf: set, Log: log, Clock: members.NewClock(nil), ReserveLogSpace: func(int) {}})
	w.DeliverReplies = func(local *sm.LocalBatch, _ resp.Value) { w.Recycle(local) }
	m := sm.New(sm.Options{
		CommandTable: command.NewTable(command.Families()...), FindLocalBatch: w.Local, OnBatchApplied: w.Applied,
		OnDatabaseLock: onDatabaseLock,
		OnIncarnation: func(node, nonce, incarnation uint64) {
			<-started
			w.Incarnated(node, nonce, incarnation)
		},
	})
	r, err := replica.Open(replica.Options{
		RaftDir: t.TempDir(), MachineDir: t.TempDir(), AdvertisedAddress: address,
		Machine: raftMachine{m}, Logger: log, OnFatal: func(reason string) { t.Error(reason) },
	})
	if err != nil {
		t.Fatal(err)
	}
	w.Start(m, r)
	close(started)
	t.Cleanup(func() {
		w.Batcher.Close()
		r.Close()
		w.Close()
	})
	<-w.Batcher.Ready()
	if err := w.Await(0, []byte(sm.SemanticsCommand), fmt.Append(nil, sm.NewestSemantics)); err != nil {
		t.Fatal(err)
	}
	return w
}
