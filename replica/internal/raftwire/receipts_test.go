package raftwire

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/test/lib/certs"
)

// TestReceipts runs on simulated time. The sender may write each second, and the receiver closes
// the connection after ten.
func TestReceipts(t *testing.T) {
	active, idle := bytes.Repeat([]byte{receiptActive}, 10), append([]byte{receiptActive}, bytes.Repeat([]byte{receiptIdle}, 9)...)
	for _, c := range []struct {
		name     string
		receipts []byte
		writes   bool
		want     error
	}{
		{"in use", active, true, io.EOF},
		{"unused", idle, false, io.EOF},
		{"dead", active[:1], false, errNoReceipt},
		{"dead in one direction", idle, true, errNoReceipt},
		{"dead from the start", nil, true, errNoReceipt},
	} {
		synctest.Test(t, func(t *testing.T) {
			here, there := net.Pipe()
			awaitsReceipt, start := &atomic.Bool{}, time.Now()
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				defer there.Close()
				for i := range 10 {
					if awaitsReceipt.Store(c.writes); i < len(c.receipts) {
						_, _ = there.Write(c.receipts[i : i+1])
					}
					<-time.After(receiptInterval)
				}
			}()
			err := readReceipts(here, awaitsReceipt)
			took := time.Since(start)
			if err != c.want || err == errNoReceipt && took != 3*time.Second {
				t.Errorf("%s: %v after %v", c.name, err, took)
			}
			_ = here.Close()
			<-ended
		})
	}
}

func TestReceiptsArrive(t *testing.T) {
	ca := certs.NewAuthority(t)
	for _, o := range []Options{plain(), member(t, ca, "127.0.0.1", ca)} {
		a, b := openPair(t, o, o)
		deliver(t, a, b, 1)
		conn, err := a.connect(b.address())
		if err == nil {
			err = conn.writeFrame(conn.frameMessages(nil))
		}
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.raw.SetReadDeadline(time.Now().Add(testTimeout))
		got := make([]byte, 1)
		if _, err := conn.conn.Read(got); err != nil || got[0] != receiptActive {
			t.Errorf("the first receipt is %v, %v", got, err)
		}
	}
}

// TestHeartbeatPassesEntries: the receiver is busy with an entry until the heartbeat has arrived.
func TestHeartbeatPassesEntries(t *testing.T) {
	a, arrived := open(t, plain()), make(chan struct{})
	o := a.o
	o.OnMessages = func(batch []raftmsg.Message) {
		if batch[0].Type == raftmsg.Heartbeat {
			close(arrived)
		}
		<-t.Context().Done()
	}
	b := &node{Transport: New(o)}
	t.Cleanup(b.Close)
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	a.SetAddress(testNode, b.address())
	a.Send(append(batchOf(1), raftmsg.Message{Type: raftmsg.Heartbeat, To: testNode}))
	select {
	case <-arrived:
	case <-time.After(testTimeout):
		t.Error("the heartbeat waits for the entry")
	}
}
