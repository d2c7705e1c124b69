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
	replica           *Replica
	reads             []overdueRead // in the order in which they became overdue, with the retries between them
	lastRetryAt       time.Time     // when the last retry was sent; zero if it was refused
	leaderAtLastRetry *Leader       // the leader at that time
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
		l.reads = append(l.reads, overdueRead{pendingRead: item, deadline: now.Add(l.replica.opts.ReadTimeout)})
	}
	l.request(now)
}

// request sends one retry for all reads, unless that was done recently.
func (l *overdueReads) request(now time.Time) {
	leader := l.replica.leader.Load()
	if leader == l.leaderAtLastRetry && now.Sub(l.lastRetryAt) < readRetryInterval {
		return
	}
	state, err := l.replica.requestReadIndex()
	if err != nil {
		return // the next poll retries
	}
	l.lastRetryAt, l.leaderAtLastRetry = now, leader
	retry := pendingRead{state: state, done: func(error) {}}
	l.reads = append(l.reads, overdueRead{pendingRead: retry, deadline: now.Add(l.replica.opts.ReadTimeout), isRetry: true})
}

// poll completes the reads that have their answer, fails those that waited too long, and retries
// the others.
func (l *overdueReads) poll() {
	if len(l.reads) == 0 {
		return
	}
	known := 0 // this many items are covered by an answered retry
	for i := range l.reads {
		if l.collect(&l.reads[i]); l.reads[i].answered && l.reads[i].isRetry {
			known = i + 1
		}
	}
	now, remaining, waiting := time.Now(), l.reads[:0], false
	for i, item := range l.reads {
		switch {
		case item.answered || i < known:
			l.replica.singleNode.onReadResult(nil)
			item.done(nil)
		case now.After(item.deadline):
			item.done(ErrNoQuorum) // dragonboat will still complete the state, so it is not released
		case item.state != nil || !item.isRetry:
			remaining = append(remaining, item)
			waiting = waiting || !item.isRetry
		}
	}
	clear(l.reads[len(remaining):])
	if l.reads = remaining; waiting {
		l.request(now)
	} else {
		clear(l.reads)
		l.reads = l.reads[:0]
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
			l.lastRetryAt = time.Time{}
		}
	default:
	}
}

func (l *overdueReads) close() {
	for _, item := range l.reads {
		item.done(ErrClosed)
	}
}
