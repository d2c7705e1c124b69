package shards

import (
	"errors"
	"sync"

	"github.com/redoubt-db/redoubt/resp"
)

// Either end of a forwarding connection may be drained. The serving member sends CloseNotice, and
// the command goes to another member. The forwarding node calls Withdraw.

// CloseNotice is the last line of a member that drains a forwarding connection. It says that the
// commands without a reply were not executed. No reply begins with its first byte.
const CloseNotice = "^CLOSING\r\n"

// Withdrawn is the result of a command that was stopped before it took effect. The client's
// connection is then closed without a reply.
var Withdrawn = resp.Error("WITHDRAWN the connection is being closed")

var errCloseNotice = errors.New("the member has closed the connection")

// withdrawal knows which requests of a Forwarder and its branches wait for a reply.
type withdrawal struct {
	mu           sync.Mutex
	requested    bool
	inFlight     int
	blockingConn *forwardingConn // has a blocking command in flight; or nil
}

// Withdraw makes the Forwarder send nothing more. A command that was sent still gets its reply. A
// blocking one stops waiting, but delivers what it has taken. Any goroutine may call Withdraw, and
// it does not block.
func (f *Forwarder) Withdraw() {
	w := f.withdrawal
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requested = true
	if w.inFlight == 0 {
		f.Close()
	}
	if w.blockingConn != nil {
		if c, ok := w.blockingConn.netConn.(interface{ CloseWrite() error }); ok {
			go c.CloseWrite() // with TLS it writes
		}
		w.blockingConn = nil
	}
}

// begin reports whether a request may be sent. If so, end must follow.
func (w *withdrawal) begin(u *forwardingConn, e *ForwardedRequest) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.requested {
		return false
	}
	w.inFlight++
	if e.BlockingWait != nil {
		w.blockingConn = u
	}
	return true
}

func (w *withdrawal) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inFlight--
	w.blockingConn = nil
}

func (w *withdrawal) isRequested() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.requested
}
