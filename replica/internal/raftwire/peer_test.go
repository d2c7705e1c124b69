package raftwire

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// pipeNetwork connects a sender to a receiver in simulated time.
type pipeNetwork struct {
	Network
	t                *testing.T
	sender, receiver *Transport
	log              syncBuffer

	dials, closes, drops, messages atomic.Int32
	tryBytesMax                    atomic.Int32 // that TryWrite takes
	refuses, failsOnce, loses      atomic.Bool  // dials, one write, and all writes
}

type faultyConn struct {
	net.Conn
	network  *pipeNetwork
	isClosed atomic.Bool
}

func (n *pipeNetwork) Dial(context.Context, string) (Conn, error) {
	if n.refuses.Load() {
		return nil, errors.New("refused")
	}
	near, far := net.Pipe()
	n.dials.Add(1)
	return &faultyConn{Conn: near, network: n}, n.receiver.add(far)
}

func (c *faultyConn) Write(b []byte) (int, error) {
	switch {
	case c.network.failsOnce.Swap(false):
		return 0, errors.New("reset")
	case c.network.loses.Load():
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *faultyConn) TryWrite(b []byte) (int, error) {
	return c.Write(b[:min(len(b), int(c.network.tryBytesMax.Load()))])
}

func (c *faultyConn) Shutdown() error { return c.Conn.Close() }

func (c *faultyConn) Close() error {
	if !c.isClosed.Swap(true) {
		c.network.closes.Add(1)
	}
	return c.Conn.Close()
}

// withPipes runs a test after a first message has arrived.
func withPipes(t *testing.T, test func(*pipeNetwork)) {
	synctest.Test(t, func(t *testing.T) {
		n := &pipeNetwork{t: t}
		n.tryBytesMax.Store(math.MaxInt32)
		o := Options{NodeID: testNode, GroupID: testGroup, Network: n, Logger: slog.New(slog.NewTextHandler(&n.log, nil)),
			OnMessages: func(batch []raftmsg.Message) { n.messages.Add(int32(len(batch))) },
			OnDropped:  func(uint64) { n.drops.Add(1) }}
		n.sender, n.receiver = New(o), New(o)
		defer n.receiver.Close()
		defer n.sender.Close()
		n.sender.SetAddress(testNode, "a:1")
		n.send(1, "dial message")
		test(n)
	})
}

func (n *pipeNetwork) send(bytes int, events string) {
	n.t.Helper()
	n.sender.Send(batchOf(bytes))
	n.want(events)
}

// want checks what has happened since its last call.
func (n *pipeNetwork) want(events string) {
	n.t.Helper()
	time.Sleep(redialPause)
	synctest.Wait()
	take := func(event string, count *atomic.Int32) string { return strings.Repeat(event+" ", int(count.Swap(0))) }
	got := take("close", &n.closes) + take("drop", &n.drops) + take("dial", &n.dials) + take("message", &n.messages)
	if strings.TrimSpace(got) != events {
		n.t.Fatalf("the events are %q, want %q", got, events)
	}
}

func TestPartialWriteIsCompleted(t *testing.T) {
	withPipes(t, func(n *pipeNetwork) {
		for bytes := range len(frameOf(methodMessages, payloadOf(batchOf(1)))) + 1 {
			n.tryBytesMax.Store(int32(bytes))
			n.send(1, "message")
		}
		in, _ := n.receiver.Bytes()
		if _, out := n.sender.Bytes(); in != out || in == 0 {
			n.t.Errorf("%d bytes count as sent, and %d as received", out, in)
		}
	})
}

func TestEachPossibleLossIsReported(t *testing.T) {
	withPipes(t, func(n *pipeNetwork) {
		n.failsOnce.Store(true)
		n.send(1, "close drop dial message")
		n.failsOnce.Store(true)
		n.send(directMax, "close drop")
		n.failsOnce.Store(true)
		n.send(1, "close drop dial")
		n.refuses.Store(true)
		n.sender.Send(batchOf(1))
		synctest.Wait()
		n.refuses.Store(false)
		n.sender.Send(batchOf(1))
		synctest.Wait() // the peer pauses before it dials again, so the queue fills
		n.sender.Send(batchOf(queueBytesMax))
		n.send(1, "drop drop dial message message")
	})
}

func TestDeadConnectionIsClosed(t *testing.T) {
	for _, bytes := range []int{1, directMax} {
		withPipes(t, func(n *pipeNetwork) {
			time.Sleep(10 * time.Second)
			n.want("")
			n.loses.Store(true)
			n.send(bytes, "")
			time.Sleep(10 * time.Second)
			if n.want("close drop"); !strings.Contains(n.log.String(), "delivers nothing") {
				n.t.Errorf("the log says %q", n.log.String())
			}
		})
	}
}

func TestUnneededConnectionsAreClosed(t *testing.T) {
	withPipes(t, func(n *pipeNetwork) {
		for range 5 {
			time.Sleep(peerIdleMax / 2)
			n.send(1, "message")
		}
		time.Sleep(2 * peerIdleMax)
		n.want("close")

		n.sender.Send([]raftmsg.Message{{Type: raftmsg.Heartbeat, From: 1, To: testNode, Term: 1}})
		n.send(1, "dial dial message message")
		n.sender.SetAddress(testNode, "a:1")
		n.want("")
		n.sender.SetAddress(testNode, "b:1")
		n.want("close close")
	})
}
