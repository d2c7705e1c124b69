package clients

import (
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients/internal/evloop"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/replica"
)

// eagerWaitsMax is how many times the loop waits only until the next event after a reply that
// needed no log entry, because that client may send its next command soon.
const eagerWaitsMax = 64

// loop is one event loop. Every session belongs to one, and only the loop's goroutine touches it,
// so sessions need no lock. Other goroutines use post.
type loop struct {
	svc          *Service
	index        int
	forTLS       bool          // the loop serves TLS connections
	wake         func()        // asks the loop's goroutine to call drain soon; any goroutine may call it
	flushSockets func()        // sends written replies now, on transports that send them in batches
	stopped      chan struct{} // closed when the goroutine has exited

	mu     sync.Mutex // innermost; held for a few instructions
	posted []func()
	woken  bool

	wantsSyncSignal atomic.Bool // releaseWithheld must be called when a sync finishes

	// Only the loop's goroutine uses the fields below.
	running         []func()
	sessions        map[uint64]*Session
	dirty           []*Session     // sessions with replies to write when the current event ends
	reads           *readBatch     // reads collected since the last ReadIndex request
	localReads      *readBatch     // reads of READONLY sessions, collected since the last iteration ended
	readIndexes     readIndexQueue // read batches whose ReadIndex request is in flight
	lastReadIndexAt int64          // monotonic nanoseconds; when the last of them was sent
	freeReadBatches []*readBatch
	stage           stage
	lastCommand     *entry // the command that was looked up last
	lastCommandName []byte // the name that its client used
	requestBytes    int    // size of the request that is being dispatched
	tally           tally
	spares          spareBuffers
	noop            noopBuffers
	subscribers     subscribers
	messageBytes    int               // bytes of messages for subscribers since deliverMessages last flushed
	withheld        []withheldReplies // replies that wait for a sync of the log, in the order of the syncs
	answered        []answeredWrites  // oldest first
	syncChecked     bool              // hasSynced has already asked the kernel during this flush
	polls           int               // polls of the sockets since the last iteration ended
	eagerWaits      int               // remaining waits that last only until the next event
	lastAnswered    uint64            // ID of the session that was answered last
	singleClient    bool              // no other session was in the last two flushes
	writesInFlight  int               // writes submitted since the last delivery; their completion will be posted
	depth           int               // nesting depth of enter; replies are sent when it falls to 0
	shuttingDown    bool              // the node is shutting down: no session parses more input
}

func newLoop(svc *Service, index int) *loop {
	return &loop{svc: svc, index: index, sessions: map[uint64]*Session{}, stopped: make(chan struct{}), flushSockets: func() {}}
}

// post runs fn on the loop's goroutine, after the functions that were posted earlier.
func (l *loop) post(fn func()) {
	l.mu.Lock()
	l.posted = append(l.posted, fn)
	wake := !l.woken
	l.woken = true
	l.mu.Unlock()
	if wake {
		l.wake()
	}
}

// drain runs the functions posted so far, and reports whether there were any. Functions that these
// post run in the next drain, after the socket events.
func (l *loop) drain() bool {
	l.mu.Lock()
	if len(l.posted) == 0 {
		l.mu.Unlock()
		return false
	}
	l.running, l.posted = l.posted, l.running[:0]
	l.woken = false
	l.mu.Unlock()
	l.enter()
	for i, fn := range l.running {
		fn()
		l.running[i] = nil
	}
	l.leave()
	return true
}

// Posted reports whether functions wait for drain.
func (l *loop) Posted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.posted) > 0
}

// Begin and End bracket the events of one poll.
func (l *loop) Begin() { l.enter() }

// End also runs the functions posted meanwhile, so that all replies are sent together.
func (l *loop) End() {
	l.drain()
	if l.reads != nil && l.svc.replica.IsCurrent() {
		l.runReadsNow()
	}
	l.leave()
	if l.polls++; l.polls >= pollsMax {
		l.endIteration()
	}
}

// WaitMode returns how the loop waits for its next event. If new requests would have to wait here
// anyway, it leaves them in their sockets. They are read together later, which saves most of their
// cost, and they do not wake the loop one by one. Requests that need no other member are not
// delayed by those that do.
//
// The loop blocks its thread only for a single client, because that is the fastest way to see the
// next request or the end of a write. With more clients, the thread would occupy a processor that
// their work needs, until Go's sysmon takes it away.
func (l *loop) WaitMode() evloop.WaitMode {
	singleNode := l.svc.replica.IsSingleNode()
	pace := l.svc.writer.Batcher.Pace()
	switch {
	case l.eagerWaits > 0:
		l.eagerWaits--
	case !singleNode && (len(l.readIndexes.list) > 0 || pace == replica.InFlight && l.writesInFlight > 0):
		return evloop.WaitForWake
	case pace == replica.Gathering, singleNode && pace == replica.InFlight && l.writesInFlight >= commit.BackgroundSyncRequestsMin:
		// the end of a sync is an event, not a wake-up
		return evloop.WaitBriefly
	}
	if singleNode && l.singleClient {
		return evloop.WaitInSyscall
	}
	return evloop.WaitParked
}

// Idle ends the iteration: no socket has anything to read.
func (l *loop) Idle() bool {
	busy := l.drain()
	return l.endIteration() || busy
}

// pollsMax is how often an iteration polls the sockets, if each poll finds something.
const pollsMax = 4

// earlySubmitOps is the number of staged writes that are submitted before the iteration ends. They
// are worth their own batch: the loop reads further requests while it is synced and applied.
// Otherwise the writes of 50 clients with pipelines of 16 would be one batch, and the loop and the
// log would alternately wait for each other.
const earlySubmitOps = 160

// endIteration submits the iteration's writes to the open batch, and starts its reads. Work that
// results from this, such as commands that are parsed after a reply, belongs to the next iteration.
func (l *loop) endIteration() (busy bool) {
	l.polls = 0
	startsReads := l.mayStartReads()
	if !l.stage.pending && !startsReads && l.localReads == nil {
		return false
	}
	l.enter()
	if l.stage.pending {
		l.submitStage()
	}
	if l.localReads != nil {
		l.runLocalReads()
	}
	if startsReads {
		l.startReads()
	}
	l.leave()
	return true
}

// enter and leave bracket all work on sessions. The outermost leave writes the replies.
func (l *loop) enter() { l.depth++ }

func (l *loop) leave() {
	if l.depth > 1 {
		if l.depth == 2 && len(l.stage.ops) >= earlySubmitOps {
			l.submitStage()
		}
		l.depth--
		return
	}
	l.flush()
	l.depth--
}

// flush writes the replies made so far.
func (l *loop) flush() {
	l.syncChecked = false
	for len(l.dirty) > 0 {
		first := l.dirty[0].info.id
		l.singleClient, l.lastAnswered = len(l.dirty) == 1 && first == l.lastAnswered, first
		for i := 0; i < len(l.dirty); i++ { // a flush may make another session dirty
			s := l.dirty[i]
			s.dirty = false
			s.flush()
		}
		l.dirty = l.dirty[:0]
		l.flushSockets() // marks sessions dirty whose sockets did not accept everything
	}
	l.recordSentWrites()
	l.awaitSync()
}

// markDirty records that s has replies to write when the event ends.
func (l *loop) markDirty(s *Session) {
	if !s.dirty {
		s.dirty = true
		l.dirty = append(l.dirty, s)
	}
}

// startGoroutine runs the loop on its own goroutine, which exits when stop is closed. Connections
// that no event loop reads use such a loop: see network_streams.go.
func (l *loop) startGoroutine(stop <-chan struct{}) {
	signal := make(chan struct{}, 1)
	l.wake = func() {
		select {
		case signal <- struct{}{}:
		default:
		}
	}
	go func() {
		defer close(l.stopped)
		for {
			select {
			case <-signal:
				for l.drain() || l.endIteration() {
					if l.polls++; l.polls >= pollsMax { // clients that never pause must not keep the iteration from ending
						l.endIteration()
					}
				}
			case <-stop:
				return
			}
		}
	}()
}
