package clients

import (
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients/internal/evloop"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/replica"
)

// shortRestsMax is how many times the loop rests only briefly after an answer that needed no log, since that client may send its next command soon.
const shortRestsMax = 64

// loop is one event loop: every session belongs to one, and only the loop's goroutine touches it, so
// sessions need no lock. Others post.
type loop struct {
	svc     *Service
	index   int
	secure  bool          // for TLS connections
	wake    func()        // asks the loop's goroutine to call drain soon; any goroutine may call it
	depart  func()        // has replies that were written leave now, where they are sent together
	stopped chan struct{} // closed when the goroutine has ended

	mu     sync.Mutex // innermost; held for a few instructions
	posted []func()
	woken  bool

	withholds atomic.Bool // release is to be called when a sync ends

	// What follows is the loop's goroutine's alone.
	running      []func()
	sessions     map[uint64]*Session
	dirty        []*Session // have replies to be written when the present event ends
	turn         *readTurn  // reads gathered since the last ReadIndex was asked for
	local        *readTurn  // reads of READONLY sessions, gathered since the last turn ended
	questions    questions  // turns of reads whose ReadIndex is under way
	askedAt      int64      // monotonic, when the last of them was asked for
	free         []*readTurn
	stage        stage
	last         *entry // the command that was looked up last,
	lastName     []byte // and what its client called it
	parsed       int    // bytes of the request that is being dispatched
	tally        tally
	spares       spares
	idler        idler
	ears         ears
	messageBytes int        // bytes of messages for subscribers since hear had some sent
	held         []withheld // replies that wait for a sync of the log, in the order of the syncs
	asked        bool       // whether that has ended, in this flush
	looks        int        // at the sockets, since the last turn ended
	shortRests   int        // more times that the loop rests no longer than to the next event
	answered     uint64     // id of the session that was answered last,
	singleClient bool       // and whether nobody else was in the last two flushes
	unanswered   int        // writes since some were answered last; their end will be posted
	depth        int        // of enter; replies leave when it falls to 0
	ending       bool       // the node is: no session parses on
}

func newLoop(svc *Service, index int) *loop {
	return &loop{svc: svc, index: index, sessions: map[uint64]*Session{}, stopped: make(chan struct{}), depart: func() {}}
}

// post runs fn on the loop's goroutine, behind what was posted before.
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

// drain runs the functions posted so far, and reports whether there were any. Functions that these post run in the next drain, behind the events of sockets.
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

// Begin and End bracket the events of one look at the sockets.
func (l *loop) Begin() { l.enter() }

// End also runs the functions posted meanwhile, so that all replies leave together.
func (l *loop) End() {
	l.drain()
	if l.turn != nil && l.svc.replica.ReadsAtOnce() {
		l.endTurn()
	}
	l.leave()
	if l.looks++; l.looks >= looksMax {
		l.handOver()
	}
}

// Rest returns how the loop waits for its next event. If requests would have to wait here, it leaves them in their sockets. They are read together later,
// which saves most of their cost, and do not wake the loop one by one. Requests that need no other member are not delayed by those that do.
//
// A thread waits only for a client that is alone: it sees the next request, or the end of a write, soonest. If there were other clients, the thread would
// hold a processor that their work needs, until Go's monitor takes it away.
func (l *loop) Rest() evloop.Rest {
	alone := l.svc.replica.ReadsAtOnce()
	pace := l.svc.writer.Batcher.Pace()
	switch {
	case l.shortRests > 0:
		l.shortRests--
	case !alone && (len(l.questions.list) > 0 || pace == replica.Flying && l.unanswered > 0):
		return evloop.ForWake
	case pace == replica.Gathering, alone && pace == replica.Flying && l.unanswered >= commit.BesideLeast: // the end of a sync is an event, and not a wake
		return evloop.Nap
	}
	if alone && l.singleClient {
		return evloop.AsThread
	}
	return evloop.Parked
}

// Idle ends the turn: no socket has anything to read.
func (l *loop) Idle() bool {
	busy := l.drain()
	return l.handOver() || busy
}

// looksMax is how often a turn looks at the sockets for more, if there was something each time.
const looksMax = 4

// pieceOps is how many writes are handed over before the turn ends. They are worth a batch of their own: the loop reads further requests while it is synced
// and applied. Otherwise the writes of 50 clients with pipelines of 16 would be one batch, and the loop and the log would wait for each other in turn.
const pieceOps = 160

// handOver ends a turn: its writes go to the open batch, and its reads are sent for. What comes of that, with replies
// that let sessions parse on, is of the next turn.
func (l *loop) handOver() (busy bool) {
	l.looks = 0
	asks := l.mayAsk()
	if !l.stage.armed && !asks && l.local == nil {
		return false
	}
	l.enter()
	if l.stage.armed {
		l.commitStage()
	}
	if l.local != nil {
		l.endLocal()
	}
	if asks {
		l.endTurn()
	}
	l.leave()
	return true
}

// enter and leave bracket all work on sessions: with the last leave the replies are written and the reads
// gathered are sent for.
func (l *loop) enter() { l.depth++ }

func (l *loop) leave() {
	if l.depth > 1 {
		if l.depth == 2 && len(l.stage.ops) >= pieceOps {
			l.commitStage()
		}
		l.depth--
		return
	}
	l.flush()
	l.depth--
}

// flush writes the replies made so far.
func (l *loop) flush() {
	l.asked = false
	for len(l.dirty) > 0 {
		first := l.dirty[0].info.id
		l.singleClient, l.answered = len(l.dirty) == 1 && first == l.answered, first
		for i := 0; i < len(l.dirty); i++ { // a flush may make another session dirty
			s := l.dirty[i]
			s.dirty = false
			s.flush()
		}
		l.dirty = l.dirty[:0]
		l.depart() // touches sessions whose sockets did not take all
	}
	l.awaitSync()
}

// touch notes that s has replies to write when the event ends.
func (l *loop) touch(s *Session) {
	if !s.dirty {
		s.dirty = true
		l.dirty = append(l.dirty, s)
	}
}

// goroutine gives the loop a goroutine of its own, which ends when stop is closed. Connections that
// no event loop reads live on such a loop: see network_streams.go.
func (l *loop) goroutine(stop <-chan struct{}) {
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
				for l.drain() || l.handOver() {
					if l.looks++; l.looks >= looksMax { // clients that never pause do not keep the turn from ending
						l.handOver()
					}
				}
			case <-stop:
				return
			}
		}
	}()
}
