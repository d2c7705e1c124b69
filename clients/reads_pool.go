package clients

import (
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// This file runs the reads that would take too long on a loop: see reads.go. The methods of Session run on its loop, and those of Service on the pool.

// argsQuickMax is how many arguments a read on a loop or in apply may have.
const argsQuickMax = 4096

// isLong reports whether a read goes straight to the pool.
func (e *entry) isLong(args [][]byte) bool {
	return e.Flags&command.Long != 0 || len(args) > argsQuickMax
}

// mayRide reports whether a read may run in apply, behind writes of its session. SCAN and SORT may turn out long, and apply could not
// put them off, since they do not name their keys.
func (e *entry) mayRide() bool { return e.name != "scan" && e.name != "sort" && e.name != "sort_ro" }

// readLong runs a walk over many keys on the pool, after a ReadIndex of its own. The session waits for it.
func (s *Session) readLong(op readOp) {
	op.args = argv.Clone(op.args)
	s.readKept(op)
}

// readKept is readLong for arguments that stay as they are.
func (s *Session) readKept(op readOp) {
	op.s = s
	s.pendingReads++
	s.parked = true
	begin := func(err error) {
		s.loop.post(func() {
			if err != nil {
				s.readDone(&op, commit.NoQuorum)
				return
			}
			s.again = append(s.again, op)
			s.goOnReading()
		})
	}
	if s.stale {
		begin(nil)
		return
	}
	s.svc.replica.ReadIndex(begin)
}

// readOffLoop has the pool run the reads that the loop could not answer: values on disk, keys that only a tick can judge, walks over many keys. Their
// order is kept: all later reads of the session take the same way until these are done.
func (s *Session) readOffLoop() {
	s.catching = true
	op, more := s.again[0], make(chan bool, 1)
	s.svc.pool.Run(func() {
		for goOn := true; goOn; goOn = <-more {
			reply := s.svc.answerSlowly(&op)
			s.loop.post(func() { more <- s.readOffLoopDone(&op, reply) })
		}
	})
}

// readOffLoopDone takes the reply to op, the first of the reads that were put off. It replaces op by the next one, or returns false if none shall follow now.
func (s *Session) readOffLoopDone(op *readOp, reply [][]byte) bool {
	s.nextAgain()
	s.readDoneInPieces(op, reply)
	for len(s.again) > 0 && s.again[0].ready && len(s.out) < turnBytes && !s.closed && !s.full() {
		*op = s.nextAgain()
		s.readDone(op, resp.Raw(op.raw))
	}
	if s.closed {
		return false
	}
	if len(s.again) > 0 && !s.full() {
		*op = s.again[0]
		return true
	}
	if len(s.again) == 0 {
		s.again = nil
	}
	s.catching = false
	s.loop.touch(s)
	return false
}

func (s *Session) nextAgain() readOp {
	op := s.again[0]
	s.again[0] = readOp{} // a large reply does not stay for those behind it
	s.again = s.again[1:]
	return op
}

// answerSlowly returns the encoded reply to a read, in pieces. It may read the disk.
func (svc *Service) answerSlowly(op *readOp) [][]byte {
	if op.ready {
		return [][]byte{op.raw}
	}
	var reply [][]byte
	if e := op.entry; e != nil && e.Group == "scripting" && e.Keys.Counted > 0 {
		reply = svc.readByScript(op)
	} else {
		reply = svc.readSlowly(op, op.s.protoOf(op), nil)
	}
	if first := reply[0]; len(first) > 0 && first[0] == '-' && !op.mute {
		svc.stats.ErrorReply(first[1:])
	}
	return reply
}

// readSlowly runs a read. timed is nil unless that is a script.
func (svc *Service) readSlowly(op *readOp, p resp.Protocol, timed *command.TimedScript) [][]byte {
	call := command.ReadCall{Timed: timed}
	if op.past || op.kept != nil || op.late != (sm.Place{}) {
		return svc.readPast(op, &call, p)
	}
	for {
		if !svc.machine.RLock() {
			svc.machine.RUnlock()
			return noState.Pieces(p)
		}
		fetched := svc.fetch(op)
		view := svc.machine.View(op.db, svc.clock.Estimate(), true)
		view.Reuse(fetched)
		view.Pauses = true
		v := op.answerAlone(svc, &call, &view)
		need := view.Need()
		if op.s.stale && !svc.replica.Leader().Known { // nobody moves log time: what is due by this node's estimate is gone
			need &^= keyspace.NeedTick
		}
		var reply [][]byte
		if need&keyspace.NeedTick == 0 {
			view.Apart(func() { reply = v.Pieces(p) })
		}
		view.Release()
		svc.machine.RUnlock()
		svc.machine.Warm(view.Loaded())
		if need&keyspace.NeedTick == 0 {
			return reply
		}
		if err := svc.writer.Tick(); err != nil {
			return commit.NoQuorum.Pieces(p)
		}
	}
}

// answerAlone is answer for a read that has no turn.
func (op *readOp) answerAlone(svc *Service, call *command.ReadCall, view *keyspace.View) resp.Value {
	watch := stopwatch{since: svc.mono()}
	v := op.answer(svc, call, view, &watch)
	watch.lap(svc)
	return v
}

// fetch reads the long strings of a read from disk before it runs, since the read itself would hold the lock for that.
func (svc *Service) fetch(op *readOp) []mvcc.Loaded {
	e := op.entry
	if e == nil || len(op.args) > argsQuickMax || e.name == "strlen" || e.Group != "string" && e.Group != "bitmap" && e.name != "dump" {
		return nil
	}
	return svc.machine.Space().Fetch(op.db, op.args, e.Keys.Positions(nil, op.args), svc.replyMax())
}

// readPast runs a read as of its revision, or its place in the log.
func (svc *Service) readPast(op *readOp, call *command.ReadCall, p resp.Protocol) [][]byte {
	open := svc.machine.RLock()
	defer svc.machine.RUnlock()
	if !open {
		return noState.Pieces(p)
	}
	var view keyspace.View
	var err error
	switch {
	case op.kept != nil:
		if view, open = svc.machine.Space().Resume(op.kept); !open {
			return noState.Pieces(p)
		}
	case op.past:
		view, err = svc.machine.At(op.db, op.rev)
		view.CountFrom(svc.clock.Estimate())
		view.Pauses = true
	default:
		view, err = svc.machine.Behind(op.db, op.late) // without pauses, in which compaction might pass it
	}
	if err != nil {
		return command.ErrorReply(err).Pieces(p)
	}
	v := op.answerAlone(svc, call, &view)
	var reply [][]byte
	view.Apart(func() { reply = v.Pieces(p) })
	view.Release()
	return reply
}
