package replica

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/buffers"
	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// fakeLog is a proposer that loses, delays and repeats proposals, and the machine behind it.
// Everything happens on the goroutine of the test.
type fakeLog struct {
	b       *Batcher[*local]
	leader  Leader
	hook    func(Leader)
	pending []pendingProposal // not committed yet, perhaps never
	treat   func() treatment
	receipt struct{ incarnation, number uint64 }
	dedupe  bool // the machine grants one incarnation per nonce
	nonce   uint64
	applied []int // requests, in the order of their application
	bytes   map[[2]uint64]string
	t       *testing.T
	lag     uint64
	buffers buffers.Pool
	syncing bool // the disk syncs applied entries
	defers  bool // the members defer their syncs
	away    bool // this node does not see what is applied: it will receive a snapshot

	timeout time.Duration // of the last proposal
	size    int           // its number of requests
}

type pendingProposal struct {
	data []byte
	done func(error) // nil: already answered
}

type treatment int

const (
	commit   treatment = iota // applied at once
	drop                      // never applied, and reported so
	lose                      // never applied, and reported as unknown
	hold                      // applied later, or never
	holdLost                  // reported as unknown, and applied later or never
)

// local is the data that the tests attach to a batch.
type local struct{ applied bool }

// message is an entry of the tests.
type message struct {
	Claim    uint64 `json:",omitempty"` // nonce
	Header   BatchHeader
	Requests []int
}

func (l *fakeLog) ID() uint64                 { return 7 }
func (l *fakeLog) Leader() Leader             { return l.leader }
func (l *fakeLog) applyLag() uint64           { return l.lag }
func (l *fakeLog) hasUnsyncedApplied() bool   { return l.syncing }
func (l *fakeLog) syncInProgress() bool       { return l.syncing }
func (l *fakeLog) commitsWithoutSync() bool   { return l.defers }
func (l *fakeLog) setProposalSize(n int)      { l.size = n }
func (l *fakeLog) onLeader(hook func(Leader)) { l.hook = hook }
func (l *fakeLog) elect(term uint64, known bool) {
	l.leader = Leader{Term: term, Known: known}
	l.hook(l.leader)
}

func (l *fakeLog) Buffers() *buffers.Pool { return &l.buffers }

// proposeCommand turns a header and its requests, of one byte each, into one message.
func (l *fakeLog) proposeCommand(e raftmsg.Entry, _ core.Token, durable bool, timeout time.Duration, done func(error)) {
	var m message
	command := e.Data[raftmsg.CommandHeaderLen:]
	d := json.NewDecoder(bytes.NewReader(command))
	if err := d.Decode(&m); err != nil {
		l.t.Fatal(err)
	}
	for _, b := range command[d.InputOffset():] {
		m.Requests = append(m.Requests, int(b))
	}
	e.Buffer.Release()
	l.propose(toJSON(m), durable, timeout, done)
}

func (l *fakeLog) propose(data []byte, _ bool, timeout time.Duration, done func(error)) {
	data, l.timeout = slices.Clone(data), timeout
	switch l.treat() {
	case commit:
		l.apply(data)
		done(nil)
	case drop:
		done(ErrDropped)
	case lose:
		done(ErrUnknown)
	case hold:
		l.pending = append(l.pending, pendingProposal{data, done})
	case holdLost:
		l.pending = append(l.pending, pendingProposal{data, nil})
		done(ErrUnknown)
	}
}

// skip commits n pending proposals while this node is away, and then gives it a snapshot that
// includes them.
func (l *fakeLog) skip(n int) {
	skipped := slices.Clone(l.pending[:n])
	l.pending = slices.Delete(l.pending, 0, n)
	l.away = true
	for _, h := range skipped {
		l.apply(h.data)
	}
	l.away = false
	l.b.Recovered(l.receipt.incarnation, l.receipt.number)
	for _, h := range skipped {
		if h.done != nil {
			h.done(ErrUnknown)
		}
	}
}

// release commits or loses a pending proposal.
func (l *fakeLog) release(i int, applied bool) {
	h := l.pending[i]
	l.pending = slices.Delete(l.pending, i, i+1)
	if applied {
		l.apply(h.data)
	}
	if h.done == nil {
		return
	}
	if applied {
		h.done(nil)
	} else {
		h.done(ErrUnknown)
	}
}

// apply follows the rule of receipts.
func (l *fakeLog) apply(data []byte) {
	var m message
	if err := json.Unmarshal(data, &m); err != nil {
		l.t.Fatalf("entry %q: %v", data, err)
	}
	if m.Claim != 0 {
		if !l.dedupe || m.Claim != l.nonce {
			l.receipt.incarnation++
			l.receipt.number = 0
		}
		l.nonce = m.Claim
		if !l.away {
			l.b.Incarnated(m.Claim, l.receipt.incarnation)
		}
		return
	}
	id := [2]uint64{m.Header.Incarnation, m.Header.Number}
	if before, ok := l.bytes[id]; ok && before != string(data) {
		l.t.Errorf("batch %v was proposed as %q and as %q", id, before, data)
	}
	l.bytes[id] = string(data)
	if m.Header.Incarnation != l.receipt.incarnation || m.Header.Number != l.receipt.number+1 {
		return
	}
	l.receipt.number++
	if l.away {
		l.applied = append(l.applied, m.Requests...)
		return
	}
	if mine, ok := l.b.InFlight(m.Header.Incarnation, m.Header.Number); ok {
		mine.applied = true
	}
	l.applied = append(l.applied, m.Requests...)
	l.b.Applied(m.Header.Number)
}

// bench is a batcher over a fakeLog, with a clock of its own.
type bench struct {
	*fakeLog
	now     time.Duration
	next    int
	decided map[int]error // by request
}

func newBench(t *testing.T, o BatcherOptions[*local]) *bench {
	x := &bench{fakeLog: &fakeLog{t: t, bytes: map[[2]uint64]string{}}, now: 1, decided: map[int]error{}}
	x.treat = func() treatment { return commit }
	var seed uint64
	o.RandomSeed = func() uint64 { seed++; return seed }
	o.LogTimeMillis = func() int64 { return x.now.Milliseconds() }
	o.NewLocal = func() *local { return &local{} }
	o.EncodeIncarnation = func(node, nonce uint64) []byte { return toJSON(message{Claim: nonce, Header: BatchHeader{Node: node}}) }
	o.EncodeHeader = func(dst []byte, h BatchHeader) []byte { return append(dst, toJSON(message{Header: h})...) }
	o.OnDecided = x.onDecided
	if o.BatchDelay == (BatchDelay{}) {
		o.BatchDelay.CommitTimeFraction = -1
	}
	x.b = newBatcher(x.fakeLog, o, func() time.Duration { return x.now })
	return x
}

func toJSON(m message) []byte {
	b, err := json.Marshal(m)
	if err != nil {
		panic(err)
	}
	return b
}

func (be *bench) onDecided(b *Batch[*local], err error) {
	if applied := b.LocalState.applied; applied != (err == nil) {
		be.t.Errorf("a batch is decided with %v, and its replies are there: %t", err, applied)
	}
	for _, request := range b.EncodedRequests {
		if before, twice := be.decided[int(request)]; twice {
			be.t.Errorf("request %d is decided with %v after %v", request, err, before)
		}
		be.decided[int(request)] = err
	}
}

// request appends n requests at once.
func (be *bench) request(n int) {
	b := be.b.OpenFor(n)
	for range n {
		b.EncodedRequests = append(b.EncodedRequests, byte(be.next))
		b.RequestCount++
		be.next++
	}
	be.b.Done()
}

func (be *bench) pass(d time.Duration) {
	be.now += d
	be.b.tick()
}

// check compares the replies of clients with the requests that the machine applied.
func (be *bench) check() {
	be.t.Helper()
	if !slices.IsSorted(be.applied) {
		be.t.Errorf("applied in the order %v", be.applied)
	}
	for request := range be.next {
		times := 0
		for _, a := range be.applied {
			if a == request {
				times++
			}
		}
		err, answered := be.decided[request]
		switch {
		case !answered:
			be.t.Errorf("request %d was never decided", request)
		case (err == nil || errors.Is(err, ErrReplyLost)) && times != 1,
			errors.Is(err, ErrNotApplied) && times != 0,
			errors.Is(err, ErrUnknown) && times > 1:
			be.t.Errorf("request %d was decided with %v and applied %d times", request, err, times)
		}
	}
}
