package replica

import "time"

// readRetryInterval is the time after which an unanswered read is retried, and no longer delays
// others.
const readRetryInterval = 30 * time.Millisecond

// overdueReads are reads whose answer has not arrived in time: there was no leader, everything is
// slow, or a message was lost. A follower sends its ReadIndex request to the leader, which sends
// the answer, and neither is retransmitted. If a leader confirms several reads with one heartbeat,
// as after the loss of another one, it answers them all with the context of the last, and members
// do not recognise the contexts of others.
//
// All overdue reads are retried together, since the answer to a later request covers earlier reads.
// The answer to another read later in the queue does not: of two concurrent calls, the one that was
// sent first may be later in the queue.
//
//	reads a and b are overdue; retry 1 is for both; c is overdue; retry 2 is for all three
//	retry 1 is answered: a and b may proceed
type overdueReads struct {
	r           *Replica
	list        []overdueRead // in the order in which they became overdue, with the retries between them
	requestedAt time.Time     // when the last retry was sent; zero if it was refused
	leader      *Leader       // the leader at that time
}

type overdueRead struct {
	pendingRead
	deadline time.Time
	isRetry  bool // a retry on behalf of all earlier items
	answered bool
}

func (l *overdueReads) add(items []pendingRead) {
	now := time.Now()
	for _, item := range items {
		l.list = append(l.list, overdueRead{pendingRead: item, deadline: now.Add(l.r.opts.ReadTimeout)})
	}
	l.request(now)
}

// request sends one retry for all reads, unless that was done recently.
func (l *overdueReads) request(now time.Time) {
	leader := l.r.leader.Load()
	if leader == l.leader && now.Sub(l.requestedAt) < readRetryInterval {
		return
	}
	state, err := l.r.requestReadIndex()
	if err != nil {
		return // the next poll retries
	}
	l.requestedAt, l.leader = now, leader
	retry := pendingRead{state: state, done: func(error) {}}
	l.list = append(l.list, overdueRead{pendingRead: retry, deadline: now.Add(l.r.opts.ReadTimeout), isRetry: true})
}

// poll completes the reads that have their answer, fails those that waited too long, and retries
// the others.
func (l *overdueReads) poll() {
	if len(l.list) == 0 {
		return
	}
	known := 0 // this many items are covered by an answered retry
	for i := range l.list {
		if l.collect(&l.list[i]); l.list[i].answered && l.list[i].isRetry {
			known = i + 1
		}
	}
	now, remaining, waiting := time.Now(), l.list[:0], false
	for i, item := range l.list {
		switch {
		case item.answered || i < known:
			l.r.singleNode.onReadResult(nil)
			item.done(nil)
		case now.After(item.deadline):
			item.done(ErrNoQuorum) // dragonboat will still complete the state, so it is not released
		case item.state != nil || !item.isRetry:
			remaining = append(remaining, item)
			waiting = waiting || !item.isRetry
		}
	}
	clear(l.list[len(remaining):])
	if l.list = remaining; waiting {
		l.request(now)
	} else {
		clear(l.list)
		l.list = l.list[:0]
	}
}

// collect records an item's answer if it has arrived.
func (l *overdueReads) collect(item *overdueRead) {
	if item.state == nil {
		return
	}
	select {
	case result := <-item.state.AppliedC():
		item.answered = readOutcome(item.state, result) == nil
		item.state = nil
		if item.isRetry && !item.answered {
			l.requestedAt = time.Time{}
		}
	default:
	}
}

func (l *overdueReads) close() {
	for _, item := range l.list {
		item.done(ErrClosed)
	}
}
