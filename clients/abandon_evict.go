package clients

import (
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/internal/stores"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// A cache may forget, but it must not keep a value that a client has replaced or deleted. So it
// evicts the keys of the writes that abandon.go drops. It must not evict:
//
//   - a key that its policy or evict-databases protects at that position in the log;
//   - a key that the command only reads, or that the user may not write;
//   - the queue of a blocking pop, which leaves nothing outdated;
//   - for a transaction without EXEC.

// abandonedKeys are the keys of a session that are about to be evicted.
type abandonedKeys map[stores.Key]bool

// evictWaitingWrites handles the input of an abandoned session.
func evictWaitingWrites(s *Session) {
	type queued struct {
		db   uint32
		args [][]byte
	}
	var waiting []queued
	db, isInMulti := s.db, s.transaction.queued != nil
	if isInMulti {
		for _, q := range s.transaction.queued.commands {
			db = selectedBy(q.cmd, q.args, db)
			waiting = append(waiting, queued{db, asSent(q.args)})
		}
	}
	for e, args := range unparsedCommands(s) {
		db = selectedBy(e, args, db)
		waiting = append(waiting, queued{db, slices.Clone(args)})
		switch e.FullName {
		case "multi":
			isInMulti = true
		case "exec":
			isInMulti = false
		case "discard":
			isInMulti, waiting = false, nil
		}
		if !isInMulti {
			for _, q := range waiting {
				evictWrittenKeys(s, q.db, q.args)
			}
			waiting = waiting[:0]
		}
	}
}

// unparsedCommands yields the known commands in a session's input up to QUIT, under their names in
// the log.
func unparsedCommands(s *Session) func(yield func(*commandEntry, [][]byte) bool) {
	return func(yield func(*commandEntry, [][]byte) bool) {
		var reader resp.Reader
		for input := s.input.buf[s.input.parsedBytes:]; ; {
			args, n, err := reader.Next(input, &s.svc.limits.Load().Limits, s.login.isAuthenticated())
			if err != nil || n == 0 {
				return
			}
			input = input[n:]
			if len(args) == 0 {
				continue
			}
			e, _ := s.svc.lookup(s.loop.commandOf(args[0]), args)
			if e == nil {
				continue
			}
			if e.OriginalName != nil {
				args[0] = e.OriginalName
			}
			if e.FullName == "quit" || !yield(e, args) {
				return
			}
		}
	}
}

// selectedBy returns the database after a command.
func selectedBy(e *commandEntry, args [][]byte, db uint32) uint32 {
	if e.Flags&command.SelectsDB == 0 {
		return db
	}
	if n, ok := keyspace.ParseInt(args[1]); ok && n >= 0 && n == int64(uint32(n)) {
		return uint32(n)
	}
	return db
}

// evictWrittenKeys evicts the keys of one command soon, together with the session's others.
func evictWrittenKeys(s *Session, db uint32, args [][]byte) {
	e, _ := s.svc.commands.BySpec[s.svc.commands.Table.Lookup(args[0])].Resolve(args)
	if e == nil || !s.svc.writer.MayEvict(db, true) || int64(db) >= s.svc.conf.Int("databases") {
		return
	}
	e = e.Form(args)
	if e.Write == nil || e.Flags&command.Blocking != 0 || !recheckCommand(s, db, args).IsNone() {
		return
	}
	for _, use := range e.Uses(nil, args) {
		if use.For&^acl.ReadKey != acl.WriteKey {
			continue
		}
		if s.departure.evictions == nil {
			s.departure.evictions = abandonedKeys{}
			s.loop.post(func() { evictAbandonedKeys(s) })
		}
		s.departure.evictions[stores.Key{DB: db, Name: string(args[use.At])}] = true
	}
}

// evictAbandonedKeys stages the evictions that need nothing but this member. The others take the
// way of a client's commands: to another shard, through a pause, or past a test for a TTL.
func evictAbandonedKeys(s *Session) {
	keys := slices.SortedFunc(maps.Keys(s.departure.evictions), stores.Key.Compare)
	s.departure.evictions = nil
	s.close()
	if s.loop.shuttingDown || s.svc.node.IsReplica() || s.user().User() == nil || hasLostLogin(s) {
		return
	}
	var local []stores.Key
	commandsByDB := map[uint32][]byte{}
	for _, key := range keys {
		name := resp.Bulk([]byte(key.Name))
		var deletion resp.Value
		switch {
		case !s.svc.writer.MayEvict(key.DB, false):
			deletion = resp.Array(resp.BulkString("PEXPIRE"), name, resp.BulkString("0"), resp.BulkString("XX"))
		case s.svc.pause.Active() || !s.svc.machine.Slots().ServesKey(key.DB, []byte(key.Name)):
			deletion = resp.Array(resp.BulkString("UNLINK"), name)
		default:
			local = append(local, key)
			continue
		}
		commandsByDB[key.DB] = deletion.Append(commandsByDB[key.DB], resp.RESP2)
	}
	s.precondition = currentPrecondition(s)
	stageEvictions(s, local)
	for _, db := range slices.Sorted(maps.Keys(commandsByDB)) {
		runAfterClose(s, db, commandsByDB[db])
	}
}

// runAfterClose runs commands with the login of a closed session, in a new one that is not
// abandoned.
func runAfterClose(closed *Session, db uint32, commands []byte) {
	s := closed.loop.newSession(closed.conn)
	s.logIn(closed.user())
	s.login.serial = closed.login.serial
	s.login.passwordHash = closed.login.passwordHash
	s.sharding.servesForwarded = closed.sharding.servesForwarded
	s.replyMode = replyOff
	s.setDB(db)
	s.feed(commands)
	s.onInputClosed(nil)
}
