package replica

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

var traceMessages = flag.Bool("messages", false, "show Raft's messages in the trace of a simulation")

type simLink struct{ from, to uint64 }

// simNetwork has the current faults of the network. A rate of 0 means never.
type simNetwork struct {
	cutUntil                              map[simLink]time.Duration
	lossOneIn, duplicateOneIn, delayOneIn int
	jitter                                time.Duration               // reorders messages
	drops                                 func(*raftmsg.Message) bool // for scenarios; it may be nil
}

func (g *simGroup) isCut(from, to uint64) bool {
	return g.Now() < g.network.cutUntil[simLink{from, to}]
}

// cut drops the messages in one direction for a time.
func (g *simGroup) cut(from, to *simMember, d time.Duration) {
	g.network.cutUntil[simLink{from.id, to.id}] = g.Now() + d
}

// partition separates some members from all others for a time.
func (g *simGroup) partition(d time.Duration, side ...*simMember) {
	for _, m := range side {
		m.notef("is in a partition of %d for %v", len(side), d)
		for _, other := range g.members {
			if !slices.Contains(side, other) {
				g.cut(m, other, d)
				g.cut(other, m, d)
			}
		}
	}
}

// simTransport is one process's end of the network.
type simTransport struct {
	transport // the real one, which is never started, keeps the addresses
	process   *simProcess

	mu        sync.Mutex
	transfers []simTransfer // that have no event yet
}

// simTransfer is a snapshot whose sender waits for the result.
type simTransfer struct {
	to       uint64
	snapshot raftmsg.Snapshot
	file     []byte
	result   chan error
}

func (t *simTransport) Start() error { return nil }

func (t *simTransport) Send(messages []raftmsg.Message) {
	p, n := t.process, &t.process.network
	for i, m := range messages {
		if p.isDead || p.isCut(p.id, m.To) || p.OneIn(n.lossOneIn) || n.drops != nil && n.drops(&messages[i]) {
			continue
		}
		payload := raftmsg.AppendBatch(nil, simGroupID, messages[i:i+1])
		p.Record(payload)
		for isFirst := true; isFirst || p.OneIn(n.duplicateOneIn); isFirst = false {
			delay := p.latency + time.Duration(p.Rand.ExpFloat64()*float64(n.jitter))
			if p.OneIn(n.delayOneIn) {
				delay += p.faultDuration()
			}
			to := p.member(m.To)
			p.After(delay, func() { to.do(func(p *simProcess) { p.receive(payload) }) })
		}
	}
}

func (p *simProcess) receive(payload []byte) {
	messages, _, err := raftmsg.DecodeBatch(nil, payload)
	p.Must(err)
	if m := &messages[0]; *traceMessages {
		p.notef("gets type %d from %d: term %d, index %d of term %d, %d entries, commit %d, reject %v",
			m.Type, m.From, m.Term, m.Index, m.LogTerm, len(m.Entries), m.Commit, m.Reject)
	}
	p.replica.receive(messages)
}

// SendSnapshot runs on a goroutine of the replica, so it leaves all random choices to an event.
func (t *simTransport) SendSnapshot(to uint64, s raftmsg.Snapshot, writeFile func(io.Writer) error) error {
	var file bytes.Buffer
	if err := writeFile(&file); err != nil {
		return err
	}
	chunk, _, err := raftmsg.DecodeChunk(raftmsg.AppendChunk(nil, simGroupID, &raftmsg.Chunk{To: to, From: t.process.id, Snapshot: s}))
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	t.mu.Lock()
	t.transfers = append(t.transfers, simTransfer{to, chunk.Snapshot, file.Bytes(), result})
	t.mu.Unlock()
	select {
	case err := <-result:
		return err
	case <-t.process.replica.stop:
		return ErrClosed
	}
}

// scheduleTransfers must be called while the replica's goroutines wait.
func (t *simTransport) scheduleTransfers() {
	p := t.process
	slices.SortFunc(t.transfers, func(a, b simTransfer) int { return cmp.Compare(a.to, b.to) })
	for _, x := range t.transfers {
		p.notef("sends snapshot %d to member %d", x.snapshot.Index, x.to)
		took, err := p.latency+p.faultDuration()/4, errors.New("the receiver does not answer")
		p.After(took, func() {
			if p.isCut(p.id, x.to) || p.OneIn(p.network.lossOneIn) {
				p.Reach("the transfer of a snapshot breaks off")
				x.file = x.file[:len(x.file)/2]
			}
			p.member(x.to).do(func(to *simProcess) { err = to.replica.receiveSnapshot(p.id, x.snapshot, bytes.NewReader(x.file)) })
		})
		p.later(took+p.latency, func() { x.result <- err })
	}
	t.transfers = nil
}
