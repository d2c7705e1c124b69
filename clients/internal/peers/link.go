package peers

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// A client may redirect its invalidations to a receiver at another member. They travel over a link:
// one connection, which is never resumed. When it ends or falls silent, the other member
// disconnects all receivers that the link has named. So nothing is lost without notice, even if
// this member dies, and the tracking client sees what it sees in Redis when its receiver is gone.
//
//	request   INVALIDATE [receiver count key ...] ...      count -1 stands for all keys
//	reply     the number of the link's receivers, and a byte for each message: 1 if it was delivered

// InvalidateVerb begins a request on a link.
const InvalidateVerb = "INVALIDATE"

const (
	// LinkSilenceMax is how long either end of a link waits for the other.
	LinkSilenceMax = 3 * time.Second

	heartbeatInterval = 500 * time.Millisecond // below the shortest value of the directive timeout
	queuedBytesMax    = 64 << 20               // a link with more unsent messages fails
	argOverheadBytes  = 16                     // memory of an argument, without its text
	requestArgsMax    = 4096                   // a request ends when it has reached this, as does a message
)

// Invalidation is a message on a link.
type Invalidation struct {
	ReceiverID uint64
	Keys       []string // nil stands for all keys; an empty list only names the receiver
}

type queuedInvalidation struct {
	Invalidation
	bytes int
	done  func(delivered bool)
}

type link struct {
	ctx    context.Context // canceled when the link has ended
	cancel context.CancelFunc
	wakeup chan struct{}

	mu          sync.Mutex
	queue       []queuedInvalidation
	queuedBytes int
}

// Receiver is a client of another member that gets invalidations.
type Receiver struct {
	id   uint64
	link *link
}

// Redirect returns the client with that ID, or nil if no other member that answers has it. It
// blocks.
func (c *Client) Redirect(id uint64) *Receiver {
	for _, m := range c.Owners(id) {
		for isNew := false; !isNew; { // an older link may be about to end
			r, exists := &Receiver{id: id}, make(chan bool, 1)
			r.link, isNew = c.linkTo(m)
			r.Send([]string{}, func(delivered bool) { exists <- delivered })
			if <-exists {
				return r
			}
			if r.link.ctx.Err() == nil {
				break
			}
		}
	}
	return nil
}

// CloseLinks makes the other members disconnect all receivers of this member's invalidations.
func (c *Client) CloseLinks() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.links {
		l.cancel()
	}
}

func (c *Client) linkTo(m Member) (l *link, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l = c.links[m]; l != nil && l.ctx.Err() == nil {
		return l, false
	}
	l = &link{wakeup: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(c.Context)
	c.links[m] = l
	go c.runLink(l, m)
	return l, true
}

// Send queues an invalidation. It retains keys. done gets the outcome, on any goroutine, and must
// not block.
func (r *Receiver) Send(keys []string, done func(delivered bool)) {
	for ; len(keys) > requestArgsMax; keys = keys[requestArgsMax:] {
		r.Send(keys[:requestArgsMax], func(bool) {})
	}
	q := queuedInvalidation{Invalidation{r.id, keys}, (len(keys) + 4) * argOverheadBytes, done}
	for _, key := range keys {
		q.bytes += len(key)
	}
	if !r.link.enqueue(q) {
		done(false)
	}
}

func (l *link) enqueue(q queuedInvalidation) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queuedBytes > queuedBytesMax {
		l.cancel()
	}
	if l.ctx.Err() != nil {
		return false
	}
	l.queue, l.queuedBytes = append(l.queue, q), l.queuedBytes+q.bytes
	select {
	case l.wakeup <- struct{}{}:
	default:
	}
	return true
}

// dequeue removes the messages of the next request.
func (l *link) dequeue() (list []queuedInvalidation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for args := 0; n < len(l.queue) && args < requestArgsMax; n++ {
		args += 2 + len(l.queue[n].Keys)
		l.queuedBytes -= l.queue[n].bytes
	}
	if list, l.queue = l.queue[:n], l.queue[n:]; len(l.queue) == 0 {
		l.queue = nil
	}
	return list
}

func (c *Client) runLink(l *link, m Member) {
	if conn, err := c.Dial(l.ctx, m.Address); err == nil {
		context.AfterFunc(l.ctx, func() { conn.Close() })
		l.serve(conn, m)
	}
	l.cancel()
	for list := l.dequeue(); len(list) > 0; list = l.dequeue() {
		for _, q := range list {
			q.done(false)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.links[m] == l {
		delete(c.links, m)
	}
}

func (l *link) serve(conn *client.Conn, m Member) {
	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-l.wakeup:
			for list := l.dequeue(); len(list) > 0; list = l.dequeue() {
				l.exchange(conn, m, list)
			}
		case <-heartbeat.C:
			if l.exchange(conn, m, nil) == 0 && len(l.wakeup) == 0 {
				return
			}
		}
	}
}

// exchange sends one request, and returns how many receivers the link has.
func (l *link) exchange(conn *client.Conn, m Member, list []queuedInvalidation) (receivers int64) {
	request := []string{InvalidateVerb}
	for _, q := range list {
		request = q.appendTo(request)
	}
	ctx, cancel := context.WithTimeout(l.ctx, LinkSilenceMax)
	defer cancel()
	reply, err := send(ctx, conn, m, request)
	answered := err == nil && len(reply.List) == 2 && len(reply.List[1].Text) == len(list)
	if answered {
		receivers = client.Number(reply.List[0].Text)
	} else {
		conn.Close()
		l.cancel()
	}
	for i, q := range list {
		q.done(answered && reply.List[1].Text[i] == 1)
	}
	return receivers
}

func (n Invalidation) appendTo(args []string) []string {
	count := len(n.Keys)
	if n.Keys == nil {
		count = -1
	}
	return append(append(args, strconv.FormatUint(n.ReceiverID, 10), strconv.Itoa(count)), n.Keys...)
}

// ParseInvalidations parses the arguments after InvalidateVerb.
func ParseInvalidations(args [][]byte) (list []Invalidation, ok bool) {
	for len(args) >= 2 {
		id, errID := strconv.ParseUint(string(args[0]), 10, 64)
		count, errCount := strconv.Atoi(string(args[1]))
		if args = args[2:]; errID != nil || errCount != nil || count < -1 || count > len(args) {
			return nil, false
		}
		n := Invalidation{ReceiverID: id}
		if count >= 0 {
			n.Keys = make([]string, count)
		}
		for i := range n.Keys {
			n.Keys[i] = string(args[i])
		}
		list, args = append(list, n), args[len(n.Keys):]
	}
	return list, len(args) == 0
}
