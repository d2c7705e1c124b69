package clients

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
)

// This file finds the slot of a session's command, which depends on its database.

// slotOf returns the slot of a command's keys, slot.Whole or slot.None. The keys of EXEC are those
// that its transaction has watched and queued.
func (s *Session) slotOf(e *commandEntry, args [][]byte) (n int, err error) {
	if e.FullName != "exec" || s.transaction.queued == nil {
		return s.slotWith(s.nextDB(), e, args, slot.None)
	}
	n, db := slot.None, s.db
	for _, guard := range s.transaction.watchedKeys {
		if n, err = command.SameSlot(n, s.svc.slotTable().SlotOf(guard.DB, guard.Key)); err != nil {
			return n, err
		}
	}
	for _, q := range s.transaction.queued.commands {
		if n, err = s.slotWith(db, q.cmd, q.args, n); err != nil {
			break
		}
		db = s.svc.dbAfter(db, q.cmd, q.args)
	}
	return n, err
}

// slotWith is command.Spec.SlotIn, which also looks at the command that AT runs. In a whole
// database, a plain client's scripts and commands such as SCAN have slot.Whole even without keys. A
// cluster client sends those to each shard itself.
func (s *Session) slotWith(db uint32, e *commandEntry, args [][]byte, with int) (int, error) {
	if i := e.Permissions.InnerCommandIndex; i > 0 {
		if inner, _ := s.svc.lookup(s.svc.commands.Find(args[i]), args[i:]); inner != nil {
			e, args = inner.Form(args[i:]), args[i:]
		}
	}
	t := s.svc.slotTable()
	switch {
	case e.Flags&command.PubSub != 0 && changesSubscriptions(e) && spansShards(s):
		return with, nil
	case t.IsWhole(db) && s.shouldForward() && (e.ScriptSource != 0 || e.CoversDatabase() || readsScripts(e) && spansShards(s)):
		return command.SameSlot(with, slot.Whole)
	}
	return e.SlotIn(t, db, args, with)
}

// nextDB returns the database in which the session's next command will run.
func (s *Session) nextDB() uint32 {
	if m := s.transaction.queued; m != nil && len(m.commands) > 0 {
		return m.dbAfterCommands
	}
	return s.db
}

// dbAfter returns the database that is selected after a command has run in db.
func (svc *Service) dbAfter(db uint32, e *commandEntry, args [][]byte) uint32 {
	if e.Flags&command.SelectsDB != 0 {
		if n, ok := keyspace.ParseInt(args[1]); ok && n >= 0 && n < svc.conf.Int("databases") {
			return uint32(n)
		}
	}
	return db
}

// forwardsWhole reports whether commands in a whole database are forwarded even for a cluster
// client. MOVED would contradict its map of slots, which is the same for all databases.
func (s *Session) forwardsWhole(t *slot.Table) bool {
	return t.Self != t.First() && !s.sharding.servesForwarded && s.loop != s.svc.listeners.inProcessLoop
}

// slotTable returns that of the shard. A group that is none returns the planned one, if it counts
// the requests that would fail with it.
func (svc *Service) slotTable() *slot.Table {
	if t := svc.machine.Slots(); t != nil {
		return t
	}
	return svc.machine.Scripting().PlannedSlots.Load()
}

// planSlots applies cluster-slot-stats-enabled and shard-databases.
func (svc *Service) planSlots() {
	var planned *slot.Table
	if view := svc.conf.View(); view.Bool("cluster-slot-stats-enabled") {
		planned = &slot.Table{DividedDatabases: slot.ParseDatabases(view.String("shard-databases"))}
	}
	if svc.machine != nil {
		svc.machine.Scripting().PlannedSlots.Store(planned)
	}
}

// needsOneShard reports whether a request would fail if the group were one of several shards. A
// transaction counts at its EXEC, and scripts report themselves: see command.ScriptObserver.
func needsOneShard(s *Session, e *commandEntry, args [][]byte) bool {
	t, db, limits := s.svc.slotTable(), s.db, s.svc.limits.Load()
	if t == nil || s.transaction.queued != nil && e.FullName != "exec" {
		return false
	}
	isOneServer := s.shouldForward() && limits.SplitsCommands && s.svc.groupScope.inForce()
	isRefused := func(q queuedCommand) bool {
		_, err := q.cmd.SlotInShard(t, db, q.args, slot.None)
		return err != nil && err != command.ErrCrossSlot && !(q.cmd.UsesIndexes() && q.cmd == e)
	}
	isRefusedInMulti := func(q queuedCommand) bool {
		isAboutScripts := readsScripts(q.cmd) || q.cmd.FullName == "script|load"
		if isOneServer && (q.cmd.IsSession() && q.cmd.FullName != "client|pause" || isAboutScripts) {
			return false
		}
		return isRefused(q) || q.cmd.InShards == command.FirstShard || s.shouldForward() && s.preventsForwarding(q)
	}
	if isRefused(queuedCommand{e, args}) || s.transaction.hasQueued(isRefusedInMulti) {
		return true
	}
	_, err := s.slotOf(e, args)
	return err != nil && splitError(s, e, args) != nil && !(isOneServer && changesSubscriptions(e))
}
