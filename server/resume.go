package server

import (
	"errors"
	"strconv"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
)

// Limits of one request that drops keys.
const (
	droppedKeysMax     = 8192
	droppedKeyBytesMax = 1 << 20
)

// lifecycleSteps are the steps of members.Lifecycle that need other parts of the node.
type lifecycleSteps struct{ *Server }

// restart ends this process, so that the next startup continues.
func (s lifecycleSteps) restart(reason string) {
	if s.onRestart != nil {
		s.onRestart(reason)
	}
	s.onFatal(reason + "; start this node again")
}

// onRaftFatal ends the process of a member whose Raft cannot continue.
func (s lifecycleSteps) onRaftFatal(reason string) {
	if !replica.ReportsAhead(reason) {
		s.onReplicaFatal(reason)
		return
	}
	if err := members.MarkAhead(s.conf.String("dir")); err != nil {
		s.onFatal(reason + "; do not start it on these files again: " + err.Error())
		return
	}
	s.restart(reason)
}

// recoverForResume answers probes while it works, so that a supervisor does not kill the process.
func (s lifecycleSteps) recoverForResume(dir string) error {
	return members.RecoverForResume(dir, s.clock.WallClock(), func(skippedRevisions uint64) error {
		s.log.Warn("This node resumes its group after a loss of data", "skipped revisions", skippedRevisions)
		s.state.Set(nodestate.OpeningStore, "loading")
		defer s.state.Set(nodestate.OpeningStore, "")
		probes, err := startProbes(s.Server)
		if err != nil {
			return err
		}
		defer probes.stop()
		tool := backup.Tool{Log: s.log, Fatal: s.onReplicaFatal, KeepSource: true, LeaveUnopened: true}
		if _, err := tool.Recover(dir, 0, skippedRevisions); err != nil {
			return withOpenAdvice(dir, err)
		}
		return nil
	})
}

// dropKeys is a members.DropKeysFunc. It evicts no key that was written after isDone has become
// true.
func (s lifecycleSteps) dropKeys(o keyspace.EvictOptions, isDone func() bool) error {
	o.KeysMax = droppedKeysMax
	var databases []uint32
	err := s.read(func(space *keyspace.Space) { databases = keyspace.EvictableDatabases(space, o) })
	for cursor := uint64(0); len(databases) > 0 && err == nil; {
		var victims []keyspace.EvictionVictim
		err = s.read(func(space *keyspace.Space) { victims, cursor = keyspace.ScanEvictable(space, o, databases[0], cursor) })
		if isDone() {
			return nil
		}
		if err = errors.Join(err, s.evict(victims)); cursor == 0 {
			databases = databases[1:]
		}
	}
	return err
}

func (s lifecycleSteps) evict(victims []keyspace.EvictionVictim) error {
	for len(victims) > 0 {
		db, request := victims[0].DB, [][]byte{[]byte(command.EvictKeys)}
		for size := 0; len(victims) > 0 && size < droppedKeyBytesMax; victims = victims[1:] {
			request = append(request, victims[0].Key, strconv.AppendUint(nil, victims[0].ModRev, 10))
			size += len(victims[0].Key)
		}
		if err := s.writer.Await(db, request...); err != nil {
			return err
		}
	}
	return nil
}

func (s lifecycleSteps) read(f func(*keyspace.Space)) error {
	defer s.machine.RUnlock()
	if !s.machine.RLock() {
		return errors.New("the state of this node is not open")
	}
	f(s.machine.Space())
	return nil
}
