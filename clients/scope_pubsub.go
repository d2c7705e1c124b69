package clients

import (
	"bytes"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/reporter"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// A subscription begins or ends at once on its member. Its confirmation, and any later message,
// waits until the log has the new count. So a PUBLISH that follows the confirmation counts the
// subscriber, and a subscriber that is counted gets the message. Other commands wait too, except
// further changes of subscriptions: some libraries publish without awaiting the confirmations.

// unconfirmedBytesMax is how much output may wait before those changes wait too.
const unconfirmedBytesMax = 1 << 20

// memberSilenceMax is how long the leader may lack contact with a member. One or two seconds later,
// that member's subscribers stop counting.
const memberSilenceMax = 2 * time.Second

func (g *groupScope) newReporter() *reporter.Reporter {
	svc := g.svc
	return reporter.New(reporter.Options{
		NodeID:  func() uint64 { return svc.replica.ID() },
		Table:   g.table,
		Topics:  svc.pubSub.topics,
		Count:   func(t subscribers.Topic) uint32 { return uint32(svc.pubSub.count(t.Kind, []byte(t.Name))) },
		Propose: g.proposeReport,
		IsSilent: func(node uint64) bool {
			leader := svc.replica.Leader()
			age, ok := svc.replica.LastContact(node)
			return leader.Known && leader.IsSelf && (!ok || age > memberSilenceMax)
		},
	})
}

func (g *groupScope) proposeReport(r subscribers.Report, done func(error)) {
	g.svc.writer.Submit(0, [][]byte{[]byte(command.ReportSubscribers), r.Encode()}, func(reply []byte, _ bool) {
		switch string(reply) {
		case ":1\r\n":
			done(nil)
		case ":0\r\n":
			done(reporter.ErrEpoch)
		default:
			done(commit.ErrUndecided)
		}
	})
}

func (g *groupScope) subscribe(s *Session, args [][]byte, local run) resp.Value {
	if limit := g.svc.limits.Load().RequestBytesMax; limit > 0 && int64(sm.RequestSize(args)) > limit {
		return resp.Error("ERR request is larger than max-request-size")
	}
	return g.changeSubscriptions(s, args, local)
}

func (g *groupScope) unsubscribe(s *Session, args [][]byte, local run) resp.Value {
	if !s.isSubscriber() {
		return local(s, args)
	}
	return g.changeSubscriptions(s, args, local)
}

func (g *groupScope) changeSubscriptions(s *Session, args [][]byte, local run) resp.Value {
	if s.transaction.running != nil {
		v := local(s, args)
		s.suspend()
		g.afterReport(s, func() { s.finish(v) })
		return resp.None
	}
	switch sub := &s.subscriptions; s.pending.reports {
	case 0:
		s.pending.reports, sub.deferMessages = 1, true
		defer g.confirmAfterReport(s)
	case 1:
		s.pending.reports, sub.firstReportBytes = 2, len(sub.deferredMessages)
	}
	return local(s, args)
}

// joinsReport reports whether a command may run while earlier confirmations wait. e may be nil.
func (g *groupScope) joinsReport(s *Session, e *commandEntry) bool {
	return e != nil && e.Flags&command.PubSub != 0 && e.Flags&command.NoScript != 0 && // SUBSCRIBE and its five relatives
		(e.Keys.None() || g.svc.machine.Slots() == nil) && // otherwise it may be forwarded
		len(s.subscriptions.deferredMessages) < unconfirmedBytesMax
}

func (g *groupScope) confirmAfterReport(s *Session) {
	g.afterReport(s, func() {
		if s.pending.reports--; s.pending.reports == 0 {
			s.sendDeferredMessages()
			return
		}
		sub := &s.subscriptions
		s.replies.addEncoded(sub.deferredMessages[:sub.firstReportBytes])
		sub.deferredMessages = sub.deferredMessages[sub.firstReportBytes:]
		g.confirmAfterReport(s)
	})
}

// afterReport calls then on the session's loop, or closes the session if the report fails. Client
// libraries subscribe again after that, but few do after an error.
func (g *groupScope) afterReport(s *Session, then func()) {
	g.reporter.AfterReport(func(err error) {
		s.loop.post(func() {
			if err != nil || s.closed {
				s.close()
				return
			}
			then()
			s.loop.markDirty(s)
		})
	})
}

func (g *groupScope) countSubscribers(kind subscriptionKind) groupHandler {
	return func(s *Session, args [][]byte, _ run) resp.Value {
		names := argv.Clone(args[2:])
		s.Read(func(*keyspace.View) resp.Value { return countsReply(kind, names, g.table().Count) })
		return resp.None
	}
}

func (g *groupScope) listChannels(kind subscriptionKind) groupHandler {
	return func(s *Session, args [][]byte, local run) resp.Value {
		pattern := []byte("*")
		if len(args) > 3 {
			return local(s, args) // an error
		} else if len(args) == 3 {
			pattern = bytes.Clone(args[2])
		}
		return g.scanTable(s, func() resp.Value { return namesReply(g.table().Names(kind, pattern)) })
	}
}

func (g *groupScope) countPatterns(s *Session, _ [][]byte, _ run) resp.Value {
	return g.scanTable(s, func() resp.Value { return resp.Int(int64(len(g.table().Names(byPattern, []byte("*"))))) })
}

// scanTable runs a long read of the counts on the pool, as fresh as the session's reads of keys.
func (g *groupScope) scanTable(s *Session, read func() resp.Value) resp.Value {
	return s.runDeferred(func(work func()) {
		s.requestReadIndex(func(err error) {
			if err != nil {
				s.answer(commit.NoQuorum)
				return
			}
			g.svc.pool.Run(work)
		})
	}, read)
}
