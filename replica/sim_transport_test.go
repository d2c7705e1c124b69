package replica

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"io"
	"net"
	"slices"
	"strconv"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/replica/internal/raftwire"
)

var traceMessages = flag.Bool("messages", false, "show Raft's messages in the trace of a simulation")

// simTransport is the real transport on simulated connections. Its goroutines run, but whatever
// they pass to the replica or the network becomes an event.
type simTransport struct {
	*raftwire.Transport
	process  *simProcess
	accepted chan net.Conn
	closed   chan struct{}
}

// simOutgoing is a message that the current event has sent.
type simOutgoing struct {
	from    *simProcess
	message raftmsg.Message
}

func newSimTransport(p *simProcess, o raftwire.Options) *simTransport {
	t := &simTransport{process: p, accepted: make(chan net.Conn, 1), closed: make(chan struct{})}
	onDropped := o.OnDropped
	o.Network, o.OnMessages, o.OnSnapshot = t, t.onMessages, t.onSnapshot
	o.OnDropped = func(to uint64) { p.post("dropped", to, func() { p.step(func() { onDropped(to) }) }) }
	t.Transport = raftwire.New(o)
	return t
}

func (t *simTransport) Close() {
	if !stopped(t.closed) {
		close(t.closed)
		t.Transport.Close()
	}
}

func (t *simTransport) Send(messages []raftmsg.Message) {
	p, n := t.process, &t.process.network
	for _, m := range messages {
		if !p.isDead && !p.isCut(p.id, m.To) && !p.OneIn(n.lossOneIn) && (n.drops == nil || !n.drops(&m)) {
			p.outgoing = append(p.outgoing, simOutgoing{p, m})
		}
	}
}

// flushNetwork runs between two events. A transport gets one message at a time, since its
// goroutines would race with the next.
func (g *simGroup) flushNetwork() {
	for {
		synctest.Wait()
		calls := g.sockets.takeCalls()
		for _, c := range calls {
			if !c.process.isDead {
				c.run()
			}
		}
		if len(calls) > 0 {
			continue
		}
		if len(g.outgoing) == 0 {
			break
		}
		next := g.outgoing[0]
		g.outgoing = g.outgoing[1:]
		if t := next.from.transport; !next.from.isDead {
			t.SetAddress(next.message.To, formatUint(next.message.To))
			t.Transport.Send([]raftmsg.Message{next.message})
		}
	}
	for _, c := range g.sockets.takeChanged() {
		c.transmit()
	}
}

// onMessages delays and repeats messages far more than replaced connections would.
func (t *simTransport) onMessages(messages []raftmsg.Message) {
	p, messages := t.process, slices.Clone(messages)
	p.post("messages", messages[0].From, func() {
		n := &p.network
		p.Record(raftmsg.AppendBatch(nil, simGroupID, messages))
		for isFirst := true; isFirst || p.OneIn(n.duplicateOneIn); isFirst = false {
			delay := time.Duration(p.Rand.ExpFloat64() * float64(n.jitter))
			if p.OneIn(n.delayOneIn) {
				delay += p.faultDuration()
			}
			for i := 0; !isFirst && i < len(messages); i++ { // a copy needs references of its own
				for _, e := range messages[i].Entries {
					e.Buffer.Retain()
				}
			}
			p.After(delay, func() { p.do(func(p *simProcess) { p.receive(slices.Clone(messages)) }) })
		}
	})
}

func (p *simProcess) receive(messages []raftmsg.Message) {
	for i := 0; *traceMessages && i < len(messages); i++ {
		m := &messages[i]
		p.notef("gets type %d from %d: term %d, index %d of term %d, %d entries, commit %d, reject %v",
			m.Type, m.From, m.Term, m.Index, m.LogTerm, len(m.Entries), m.Commit, m.Reject)
	}
	p.replica.receive(messages)
}

// await blocks a goroutine until an event has called finish.
func (t *simTransport) await(kind string, peerID uint64, run func(finish func(error))) error {
	result := make(chan error, 1)
	t.process.post(kind, peerID, func() { run(func(err error) { result <- err }) })
	select {
	case err := <-result:
		return err
	case <-t.closed:
		return ErrClosed
	}
}

func (t *simTransport) SendSnapshot(to uint64, s raftmsg.Snapshot, writeFile func(io.Writer) error) error {
	p, file := t.process, new(bytes.Buffer)
	if err := writeFile(file); err != nil {
		return err
	}
	err := t.await("send snapshot", to, func(finish func(error)) {
		p.notef("sends snapshot %d to member %d", s.Index, to)
		p.later(p.faultDuration()/4, func() {
			if p.isCut(p.id, to) || p.OneIn(p.network.lossOneIn) {
				p.Reach("the transfer of a snapshot breaks off")
				file.Truncate(file.Len() / 2)
			}
			finish(nil)
		})
	})
	if err == nil {
		err = t.Transport.SendSnapshot(to, s, func(w io.Writer) error { _, err := file.WriteTo(w); return err })
	}
	return t.await("sent snapshot", to, func(finish func(error)) { p.step(func() { finish(err) }) })
}

func (t *simTransport) onSnapshot(from uint64, s raftmsg.Snapshot, file io.Reader) error {
	p := t.process
	content, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	return t.await("receive snapshot", from, func(finish func(error)) {
		p.step(func() {
			if err := p.replica.receiveSnapshot(from, s, bytes.NewReader(content)); !p.isDead {
				finish(err)
			}
		})
	})
}

// Dial takes a round trip. An address is the ID of a member.
func (t *simTransport) Dial(ctx context.Context, address string) (raftwire.Conn, error) {
	p := t.process
	id, _ := strconv.ParseUint(address, 10, 64)
	var conn *simConn
	err := t.await("dial", id, func(finish func(error)) {
		to, took := p.member(cmp.Or(p.network.misrouted[id], id)), 2*p.latency+p.Around(10*time.Microsecond)
		if deadline, _ := ctx.Deadline(); p.Now() < p.network.dialsHangUntil[id] {
			p.After(time.Until(deadline)+took, func() { finish(context.DeadlineExceeded) })
			return
		}
		p.After(took, func() {
			if to.process == nil || p.isDead {
				finish(syscall.ECONNREFUSED)
				return
			}
			conn = p.newConn(p.id, to.id)
			to.process.transport.accepted <- conn.other
			finish(nil)
		})
	})
	if err != nil {
		return nil, err
	}
	return conn, nil
}

func (t *simTransport) Listen(string) (net.Listener, error) {
	return simListener{t.accepted, make(chan struct{})}, nil
}

type simListener struct {
	accepted <-chan net.Conn
	closed   chan struct{}
}

func (l simListener) Addr() net.Addr { return new(net.TCPAddr) }
func (l simListener) Close() error   { close(l.closed); return nil }

func (l simListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}
