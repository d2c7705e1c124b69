package clients

import (
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/watch"
)

// changeFollower is a client that reads the log of changes with XREAD.
type changeFollower struct {
	s *Session
	b *waiter // nil without BLOCK
	q *watch.Question
}

// ID returns the id of the client.
func (f *changeFollower) ID() uint64 { return f.s.info.id }

// newChangeLog returns the log of changes for this node's clients.
func (svc *Service) newChangeLog() *watch.Log {
	return watch.NewLog(watch.Options{
		Beside: func(read func(*keyspace.Space) error) error { return svc.machine.Beside(read) }, ReplyMax: svc.replyMax, Mono: svc.mono,
		Changes: svc.writer.Changes, Run: func(work func()) { svc.pool.Run(work) }, Answer: answerFollowers,
	})
}

// answerFollowers sends replies to waiting clients. Each loop gets the replies to all of its clients in one function.
func answerFollowers(list []watch.Answer) {
	byLoop := map[*loop][]watch.Answer{}
	for _, a := range list {
		l := a.To.Client().(*changeFollower).s.loop
		byLoop[l] = append(byLoop[l], a)
	}
	for l, part := range byLoop {
		l.post(func() {
			for _, a := range part {
				if b := a.To.Client().(*changeFollower).b; !b.done {
					b.finish(a.Reply, 0, false)
				}
			}
		})
	}
}

// endFollowers replies with the error why to all clients that wait for changes, since the node has been cut off. READONLY sessions wait on.
func (svc *Service) endFollowers(why resp.Value) {
	for _, q := range svc.changes.Waiting() {
		f := q.Client().(*changeFollower)
		f.s.loop.post(func() {
			if !f.s.stale {
				f.b.end(why.Append(nil, f.b.proto), nil)
			}
		})
	}
}

// readChangeLog is XREAD of the log of changes.
func readChangeLog(s *Session, args [][]byte) resp.Value {
	args = argv.Clone(args)
	asked, err := command.ReadStreams(args)
	if err != nil {
		return command.ErrorReply(err)
	}
	l, f := s.svc.changes, &changeFollower{s: s}
	f.q = watch.Ask(f, asked.Count, s.proto)
	var patterns [][]byte
	for i, key := range asked.Keys {
		if !watch.IsName(key) {
			return errChangesMixed
		}
		name, fault := s.readableName(args, key)
		if !fault.IsNone() {
			return fault
		}
		if _, err := command.ReadChangeID(asked.IDs[i], 0); err != nil {
			return command.ErrorReply(err)
		}
		f.q.Add(name, key)
		patterns = append(patterns, name.Pattern())
	}
	first := func() error { return l.First(f.q, asked.IDs, s.stale) }
	if !asked.Blocks {
		return s.afterIndex(func() resp.Value {
			if err := first(); err != nil {
				return command.ErrorReply(err)
			}
			if reply := l.Reply(f.q, true); reply != nil {
				return resp.Raw(reply)
			}
			return resp.NullArray()
		})
	}
	f.b = s.newWaiter(s.info.command.Load(), args)
	f.b.follows, f.b.patterns = f.q, patterns
	if l.Resumes(f.q, asked.IDs) {
		f.b.counts()
		l.Wait(f.q)
		return resp.None
	}
	s.askIndex(func(err error) {
		if err != nil {
			s.loop.post(func() { f.b.answer(commit.NoQuorum) })
			return
		}
		s.svc.pool.Run(func() { f.Look(first) })
	})
	return resp.None
}

// Look calls find, which looks for changes. Then it has the client's loop send the reply, or has the client wait if there are no changes. Look must
// not be called on a loop.
func (f *changeFollower) Look(find func() error) {
	s, l := f.s, f.s.svc.changes
	v, broken := s.guardedElsewhere(func() resp.Value {
		if err := find(); err != nil {
			return command.ErrorReply(err)
		}
		return resp.None
	})
	if v.IsNone() {
		if reply := l.Reply(f.q, false); reply != nil {
			v = resp.Raw(reply)
		}
	}
	s.loop.post(func() {
		b := f.b
		if b.done {
			return
		}
		if !v.IsNone() {
			if b.answer(v); broken {
				s.endBehindReplies()
			}
			return
		}
		b.counts()
		switch {
		case s.ended:
			b.leave()
		case b.expired:
			l.Rest(f.q)
			b.end(nil, nil)
		default:
			l.Wait(f.q)
		}
	})
}

// answer sends the reply v to a waiting client, unless the client has its reply already.
func (b *waiter) answer(v resp.Value) {
	if !b.done {
		b.finish(v.Append(nil, b.proto), 0, false)
	}
}
