package members

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/keyspace"
)

// After a power loss, Raft may elect a leader that lacks acknowledged writes. Any key may then have
// a value that was deleted or replaced, so a cache drops its evictable keys: see droppable.go.
//
// Each voter learns of the loss before it votes. It writes the file LOST-WRITES, and is out of
// service until the log has a record that the keys are gone. Each voter works toward that record,
// so a crash or a change of the leader cannot leave the work undone.

// droppedRecord has the last powerLoss after which the keys were dropped.
const droppedRecord = "members/dropped"

const staleKeysReason = "the group has lost writes in a power loss, and drops the keys that may be evicted"

var errStateClosed = errors.New("the state of this node is not open")

// DropKeysFunc deletes the keys that a Policy may evict from some Databases. It stops early when
// isDone returns true.
type DropKeysFunc func(which keyspace.EvictOptions, isDone func() bool) error

// powerLoss identifies an election that has given up writes. The zero value is none.
type powerLoss struct{ groupID, term uint64 }

func (p powerLoss) String() string { return fmt.Sprintln(p.groupID, p.term) }

// covers reports whether dropping the keys after p has made up for another loss too.
func (p powerLoss) covers(other powerLoss) bool {
	return p.groupID == other.groupID && p.term >= other.term
}

func parsePowerLoss(text string) (p powerLoss) {
	if _, err := fmt.Sscan(text, &p.groupID, &p.term); err != nil {
		return powerLoss{}
	}
	return p
}

// pendingLoss is the loss that keeps this node out of service.
type pendingLoss struct {
	mu     sync.Mutex // also orders the changes of the file; Raft's lock may be held
	loss   powerLoss
	wakeup chan struct{}

	hasStarted atomic.Bool // see ownEvictionEdits
}

func (p *pendingLoss) current() powerLoss {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.loss
}

// OnPowerLoss is replica.Options.OnLoss.
func (g *Group) OnPowerLoss(groupID, term uint64) {
	p := &g.pendingLoss
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loss = powerLoss{groupID, term}
	g.State.Set(nodestate.StaleKeys, staleKeysReason)
	if err := datadir.WriteAtomic(filepath.Join(g.DataDir, datadir.LostWrites), []byte(p.loss.String())); err != nil {
		g.Log.Error("could not record the loss of writes, so a restart would keep the keys that are not dropped by then", "err", err)
	}
	select {
	case p.wakeup <- struct{}{}:
	default:
	}
}

// DropKeysAfterPowerLoss returns when no loss is pending, and handles later ones until Stop.
// It follows RecordEvictionBeforeEdits, and the edits.
func (g *Group) DropKeysAfterPowerLoss(dropKeys DropKeysFunc) {
	g.settlePendingLoss(dropKeys)
	g.pendingLoss.hasStarted.Store(true)
	g.done.Go(func() {
		for {
			select {
			case <-g.pendingLoss.wakeup:
				g.settlePendingLoss(dropKeys)
			case <-g.ctx.Done():
				return
			}
		}
	})
}

// loadPendingLoss continues the work of an earlier process.
func (g *Group) loadPendingLoss() error {
	p := &g.pendingLoss
	p.mu.Lock()
	defer p.mu.Unlock()
	text, err := os.ReadFile(filepath.Join(g.DataDir, datadir.LostWrites))
	switch loss := parsePowerLoss(string(text)); {
	case errors.Is(err, fs.ErrNotExist), p.loss.term != 0:
		return nil
	case err != nil:
		return err
	case loss.groupID != g.replica.Cluster(): // the directory has been recovered, or has joined another group
		return datadir.Remove(g.DataDir, datadir.LostWrites)
	default:
		p.loss = loss
		g.State.Set(nodestate.StaleKeys, staleKeysReason)
		return nil
	}
}

// settlePendingLoss returns when no loss is pending, or after Stop.
func (g *Group) settlePendingLoss(dropKeys DropKeysFunc) {
	for g.ctx.Err() == nil {
		loss := g.pendingLoss.current()
		if loss.term == 0 {
			return
		}
		if err := g.dropKeysOnce(loss, dropKeys); err != nil {
			g.Log.Debug("The keys are not dropped yet", "err", err)
			time.Sleep(fastRoundInterval)
			continue
		}
		g.clearPendingLoss(loss)
	}
}

func (g *Group) dropKeysOnce(loss powerLoss, dropKeys DropKeysFunc) error {
	isDone := func() bool {
		state, _ := g.evictionState()
		return state.droppedAfter.covers(loss)
	}
	var edits []map[string]string
	if !isDone() {
		edits = g.evictionEdits(g.requestReports())
	}
	// Once an entry of this node is applied, so are other edits and all inherited entries.
	if err := g.Lifecycle.submit(clockRequest(g.machine.LogTime())); err != nil || isDone() {
		return err
	}
	state, isOpen := g.evictionState()
	if !isOpen {
		return errStateClosed
	}
	which := state.droppable(edits)
	dropsKeys := which.Policy != keyspace.NoEviction && !g.machine.IsReplica() // a replica gets the lost writes again
	// A write that was under way may change a key between its scan and its eviction.
	for pass := 0; pass < 2 && dropsKeys; pass++ {
		if err := dropKeys(which, isDone); err != nil || isDone() {
			return err
		}
	}
	if err := g.Lifecycle.record(droppedRecord, []byte(loss.String())); err != nil {
		return err
	}
	if dropsKeys {
		g.Log.Warn("The last writes before a power loss may be lost, so the keys that maxmemory-policy may evict were dropped")
	} else {
		g.Log.Warn("The last writes before a power loss may be lost. No key was dropped")
	}
	return nil
}

// clearPendingLoss does nothing if a later loss has been reported.
func (g *Group) clearPendingLoss(loss powerLoss) {
	p := &g.pendingLoss
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.loss != loss {
		return
	}
	p.loss = powerLoss{}
	g.State.Set(nodestate.StaleKeys, "")
	_ = datadir.Remove(g.DataDir, datadir.LostWrites) // the next startup would find the record, and try again
}
