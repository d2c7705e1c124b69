package clients

import (
	"bytes"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/reporter"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// A subscription begins or ends at the position in the log of the report that has the new count.
// Its confirmation has the same position among the messages. So a subscriber gets exactly those
// messages for which PUBLISH has counted it:
//
//	log      PUBLISH a: 0   report a=1   PUBLISH a: 1   report a=0    PUBLISH a: 0
//	client                  subscribe    message        unsubscribe
//
// Later commands of the session wait for the report, except further changes of subscriptions: some
// libraries publish without awaiting the confirmations.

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
	return local(s, args)
}

// afterUnsubscribing runs RESET or QUIT when the subscriptions have ended.
func (g *groupScope) afterUnsubscribing(s *Session, args [][]byte, local run) resp.Value {
	if !needsReport(s) || argv.Is(args[0], "QUIT") && !g.svc.replica.Leader().Known {
		return local(s, args)
	}
	args = argv.Clone(args)
	s.suspend()
	s.unsubscribeAll(func() { s.finish(local(s, args)) })
	return resp.None
}

// subscriptionChange is the change of one command, while it waits for its report.
type subscriptionChange struct {
	session   *Session
	direction int32
	then      func() // may be nil
	output    []byte // its confirmations, and what must follow them
}

// needsReport reports whether the current command's change of subscriptions goes through the log.
// One that changes nothing does too, since a subscriber expects earlier messages first.
func needsReport(s *Session) bool {
	g := s.svc.groupScope
	return s.pending.reports > 0 || (len(s.subscriptions.changedTopics) > 0 || s.isSubscriber()) && (g.isExpected() || g.inForce())
}

// submit queues a change. If its report fails, the session is closed: client libraries subscribe
// again after that, but few do after an error.
func (g *groupScope) submit(c *subscriptionChange, topics []subscribers.Topic) {
	s, parts := c.session, reporter.Split(topics)
	s.pending.reports++
	s.subscriptions.lastChange = c
	// No message may precede the confirmations, which wait for the last part.
	defersMessages := len(parts) > 1 && c.direction == joins && s.transaction.running == nil
	changes := make([]reporter.Change, len(parts))
	for i, part := range parts {
		takeEffect := func(err error) {
			if err != nil {
				s.close()
			}
			changeDelivery(s, c.direction, part)
			s.subscriptions.deferMessages = s.subscriptions.deferMessages || defersMessages
			if i == len(parts)-1 {
				c.confirm(defersMessages)
			}
		}
		changes[i] = reporter.Change{
			Topics: part,
			Count:  func() { g.svc.pubSub.addCounted(part, c.direction) },
			Done:   func(err error) { s.loop.post(func() { takeEffect(err) }) },
		}
	}
	g.reporter.Submit(changes...)
}

func (c *subscriptionChange) confirm(hasDeferredMessages bool) {
	s, sub := c.session, &c.session.subscriptions
	sub.unconfirmedBytes -= len(c.output)
	s.waits.Remove(waits.SubscriptionReport)
	if s.pending.reports--; s.pending.reports == 0 {
		sub.lastChange = nil
	}
	switch {
	case s.closed:
		return
	case hasDeferredMessages:
		s.replies.AddEncoded(c.output)
		s.sendDeferredMessages()
	case len(c.output) > 0:
		s.sendMessage(c.output)
	}
	if c.then != nil {
		c.then()
	}
	s.loop.markDirty(s)
}

// sendAfterConfirmations is sendMessage for output that must not overtake a confirmation.
func sendAfterConfirmations(s *Session, b []byte) {
	sub := &s.subscriptions
	if sub.lastChange == nil {
		s.sendMessage(b)
		return
	}
	sub.lastChange.output = append(sub.lastChange.output, b...)
	if sub.unconfirmedBytes += len(b); sub.unconfirmedBytes >= outputCheckBytes {
		s.checkOutput()
	}
}

// publish passes the messages of a commit to the hub, and completes the changes of subscriptions
// between them. Apply calls it.
func (g *groupScope) publish(list []keyspace.PubSubMessage) {
	for {
		i := slices.IndexFunc(list, func(m keyspace.PubSubMessage) bool { return m.MarksReport })
		if i < 0 {
			g.svc.pubSub.publish(list)
			return
		}
		g.svc.pubSub.publish(list[:i])
		g.reporter.Applied()
		list = list[i+1:]
	}
}

// changesSubscriptions reports whether e is SUBSCRIBE or one of its five relatives. e may be nil.
func changesSubscriptions(e *commandEntry) bool {
	return e != nil && e.Flags&command.PubSub != 0 && e.Flags&command.NoScript != 0
}

// joinsReport reports whether a command may run while earlier confirmations wait. e may be nil.
func (g *groupScope) joinsReport(s *Session, e *commandEntry) bool {
	return changesSubscriptions(e) && (e.Keys.None() || g.svc.machine.Slots() == nil) && // otherwise it may be forwarded
		s.subscriptions.unconfirmedBytes < unconfirmedBytesMax
}

func (g *groupScope) countSubscribers(kind subscriptionKind) groupHandler {
	return func(s *Session, args [][]byte, _ run) resp.Value {
		names := argv.Clone(args[2:])
		if spansShards(s) {
			return g.scanTable(s, func(t *slot.Table) resp.Value {
				others := g.svc.node.Shards.CountSubscribers(t, kind, names)
				return countsReply(names, func(i int) int64 { return g.table().Count(kind, names[i]) + others[i] })
			})
		}
		s.Read(func(*keyspace.View) resp.Value {
			return countsReply(names, func(i int) int64 { return g.table().Count(kind, names[i]) })
		})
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
		return g.scanTable(s, func(t *slot.Table) resp.Value { return namesReply(g.subscribedNames(t, kind, pattern)) })
	}
}

func (g *groupScope) countPatterns(s *Session, _ [][]byte, _ run) resp.Value {
	return g.scanTable(s, func(t *slot.Table) resp.Value {
		return resp.Int(int64(len(g.subscribedNames(t, byPattern, []byte("*")))))
	})
}

func (g *groupScope) subscribedNames(t *slot.Table, kind subscriptionKind, pattern []byte) []string {
	names := g.table().Names(kind, pattern)
	if t != nil {
		return g.svc.node.Shards.SubscribedNames(t, kind, pattern, names)
	}
	return names
}

// scanTable runs a long read of the counts off the loop, as fresh as the session's reads of keys.
// read gets the table of slots if it has to ask the other shards, and otherwise nil.
func (g *groupScope) scanTable(s *Session, read func(*slot.Table) resp.Value) resp.Value {
	t, run := g.svc.machine.Slots(), g.svc.node.Shards.Go
	if t == nil || !spansShards(s) {
		t, run = nil, g.svc.pool.Run
	}
	return s.runDeferred(func(work func()) {
		s.requestReadIndex(func(err error) {
			if err != nil {
				s.answer(commit.NoQuorum)
				return
			}
			run(work)
		})
	}, func() resp.Value { return read(t) })
}
