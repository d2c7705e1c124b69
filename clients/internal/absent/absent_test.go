package absent

import (
	"math/rand/v2"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// The model is a flag for each client, as in Redis.
func TestGuardsMoveUnlessTouched(t *testing.T) {
	var keys Keys
	var clients [4]struct {
		*Watcher
		guards    []keyspace.WatchGuard
		isTouched bool
	}
	r, rev := rand.New(rand.NewPCG(1, 0)), uint64(1)
	for range 20000 {
		c, name := &clients[r.IntN(len(clients))], []byte{byte(r.IntN(3))}
		switch {
		case r.IntN(4) == 0:
			kind := []mvcc.ChangeKind{mvcc.ChangePut, mvcc.ChangeElementPut, mvcc.ChangeDelete, mvcc.ChangeBind}[r.IntN(4)]
			rev++
			keys.Changed([]mvcc.Change{{Kind: kind, Key: name, Rev: mvcc.Revision{Main: rev}}})
			for i := range clients {
				if c := &clients[i]; c.Watcher != nil && kind != mvcc.ChangeDelete {
					c.isTouched = c.isTouched || kind == mvcc.ChangeBind || c.guards[0].Key[0] == name[0]
				}
			}
		case r.IntN(50) == 0:
			keys.TouchAll()
			rev++ // a snapshot has later revisions
			keys.Changed([]mvcc.Change{{Kind: mvcc.ChangeDelete, Rev: mvcc.Revision{Main: rev}}})
			for i := range clients {
				clients[i].isTouched = true
			}
		case c.Watcher == nil:
			c.Watcher, c.isTouched = keys.NewWatcher(), false
			c.guards = []keyspace.WatchGuard{{Key: name, ViewRevision: rev}, {Key: name, ViewRevision: rev, ModRev: mvcc.Revision{Main: 1}}}
			c.Add(c.guards, rev)
			c.Add(c.guards, rev)
		default:
			watchedAt, want := c.guards[0].ViewRevision, rev
			if c.isTouched {
				want = watchedAt
			}
			if c.Close(c.guards); c.guards[0].ViewRevision != want || c.guards[1].ViewRevision != watchedAt {
				t.Fatalf("the guards are %+v, want the revisions %d and %d", c.guards, want, watchedAt)
			}
			c.Add(c.guards, rev) // a read that finishes after its client has gone
			c.Watcher = nil
		}
	}
	for _, c := range clients {
		c.Close(nil)
	}
	if keys.isInUse.Load() || keys.byName != nil {
		t.Errorf("without clients, the keys are %v", keys.byName)
	}
}
