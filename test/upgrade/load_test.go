package upgrade

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	progressMin  = 50                    // writes and reads of every client between two steps of a test
	requestPause = 2 * time.Millisecond  // leaves CPU time for the members
	replyMax     = 20 * time.Second      // longer than write-timeout
	dialMax      = 5 * time.Second       // a port that is closed refuses at once
	retryPause   = 20 * time.Millisecond // after a failed request
)

// load has one client for each member of a group. The client increments a counter of its own
// through its member, and then reads it through the next one.
type load struct {
	counters []*counter
	stop     chan struct{}
	clients  sync.WaitGroup
}

// counter is a key with a single writer, who therefore knows which values it may have.
type counter struct {
	key            string
	writer, reader connection

	acknowledged int64 // the last value that a reply has shown
	unknown      int64 // failed writes that no reply has shown yet; each may take effect later

	checked   atomic.Int64          // how many reads have followed an acknowledged write
	violation atomic.Pointer[error] // the first impossible reply
}

// connection connects again after an error.
type connection struct {
	node *cluster.Node
	conn *wire.Conn
}

// startLoad starts the clients. Their keys begin with prefix.
func startLoad(nodes []*cluster.Node, prefix string) *load {
	l := &load{stop: make(chan struct{})}
	for i, n := range nodes {
		c := &counter{key: prefix + n.Name, writer: connection{node: n}, reader: connection{node: nodes[(i+1)%len(nodes)]}}
		l.counters = append(l.counters, c)
		l.clients.Go(func() { c.run(l.stop) })
	}
	return l
}

// awaitProgress returns when every member has served more writes and reads, or a reply was wrong.
func (l *load) awaitProgress() error {
	var goals []int64
	for _, c := range l.counters {
		goals = append(goals, c.checked.Load()+progressMin)
	}
	stalled := process.Until(waitMax, func() error {
		for i, c := range l.counters {
			if c.checked.Load() < goals[i] && c.violation.Load() == nil {
				return fmt.Errorf("%s takes no writes, or %s answers no reads", c.writer.node.Name, c.reader.node.Name)
			}
		}
		return nil
	})
	return errors.Join(stalled, l.violations())
}

func (l *load) violations() (all error) {
	for _, c := range l.counters {
		if err := c.violation.Load(); err != nil {
			all = errors.Join(all, *err)
		}
	}
	return all
}

// close stops the clients. It may be called twice.
func (l *load) close() {
	select {
	case <-l.stop:
	default:
		close(l.stop)
	}
	l.clients.Wait()
}

// checkStored reads all counters through a node. The load must be closed.
func (l *load) checkStored(n *cluster.Node) error {
	for _, c := range l.counters {
		reply, err := n.Do("GET", c.key)
		if err != nil {
			return err
		}
		value, _ := strconv.ParseInt(reply.Text, 10, 64)
		c.observe(n, value, 0)
	}
	return l.violations()
}

func (c *counter) run(stop <-chan struct{}) {
	defer c.writer.close()
	defer c.reader.close()
	for {
		pause := requestPause
		if !c.writeAndRead() {
			pause = retryPause
		}
		select {
		case <-stop:
			return
		case <-time.After(pause):
		}
	}
}

func (c *counter) writeAndRead() bool {
	if c.writer.connect() != nil {
		return false
	}
	reply, err := c.writer.do("INCR", c.key)
	if err != nil {
		c.unknown++
		return false
	}
	c.observe(c.writer.node, reply.Int, 1)
	if c.reader.connect() != nil {
		return false
	}
	if reply, err = c.reader.do("GET", c.key); err != nil {
		return false
	}
	value, _ := strconv.ParseInt(reply.Text, 10, 64)
	c.observe(c.reader.node, value, 0)
	c.checked.Add(1)
	return true
}

// observe checks the value that a request has shown after adding increment to the counter.
func (c *counter) observe(from *cluster.Node, value, increment int64) {
	low := c.acknowledged + increment
	if value < low || value > low+c.unknown {
		err := fmt.Errorf("%s shows %s = %d, want %d to %d", from.Name, c.key, value, low, low+c.unknown)
		c.violation.CompareAndSwap(nil, &err)
		return
	}
	c.acknowledged, c.unknown = value, c.unknown-(value-low)
}

func (c *connection) connect() (err error) {
	if c.conn == nil {
		c.conn, err = wire.Dial(c.node.Addr(), dialMax)
	}
	return err
}

func (c *connection) do(args ...string) (wire.Reply, error) {
	c.conn.Deadline(time.Now().Add(replyMax))
	reply, err := c.conn.Do(args...)
	if err != nil {
		c.close()
	}
	return reply, err
}

func (c *connection) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
