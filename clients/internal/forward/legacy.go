package forward

import (
	"bytes"
	"context"
	"net"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/links"
	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/shards"
)

// A shard with members of 0.8.0 or earlier knows no links. Its link ends on this loop, and each
// stream continues as a connection that acts for the client of its first header.

const legacyTrackingReply = "-ERR CLIENT TRACKING needs a cluster client, and nodes with cluster-enabled, in a cluster of " +
	"several shards\r\n"

const (
	legacyPingInterval = time.Second
	legacySilenceMin   = 3 * time.Second // if write-timeout is shorter
)

func (l *Links) legacyTo(shard uint64) *links.Link {
	if l.legacy[shard] == nil {
		l.legacy[shard] = links.Loopback(func(s *mux.Stream) mux.Handler {
			ctx, cancel := context.WithCancel(l.Cluster.Context())
			return &legacyConn{stream: s, links: l, shard: shard, ctx: ctx, cancel: cancel}
		}, l.ScheduleFlush)
	}
	return l.legacy[shard]
}

// legacyConn has a goroutine that connects and reads, one that pings, and one while it writes.
type legacyConn struct {
	stream    *mux.Stream
	links     *Links
	shard     uint64
	ctx       context.Context
	cancel    context.CancelFunc
	hasCredit chan struct{}

	idleConn net.Conn // nil before the connection, and during a write
	input    []byte
	isEndDue bool
}

func (c *legacyConn) Header(b []byte) {
	if caller := bytes.Clone(b[1:]); c.hasCredit == nil {
		c.hasCredit = make(chan struct{}, 1)
		c.links.Cluster.Go(func() { c.run(caller) })
	}
}

func (c *legacyConn) Received(b []byte) {
	c.input = append(c.input, b...)
	c.write(c.idleConn)
}

func (c *legacyConn) InputEnded() {
	c.isEndDue = true
	c.write(c.idleConn)
}

func (c *legacyConn) Closed(error) { c.cancel() }

func (c *legacyConn) Drained() {
	if c.stream.Buffered() == 0 && len(c.hasCredit) == 0 {
		c.hasCredit <- struct{}{}
	}
}

// write ignores errors, since there may be replies left to read.
func (c *legacyConn) write(conn net.Conn) {
	input, isEndDue := c.input, c.isEndDue
	if c.idleConn = conn; conn == nil || len(input) == 0 && !isEndDue {
		return
	}
	c.idleConn, c.input, c.isEndDue = nil, nil, false
	c.links.Cluster.Go(func() {
		_, _ = conn.Write(input)
		if half, ok := conn.(interface{ CloseWrite() error }); ok && isEndDue {
			_ = half.CloseWrite()
		}
		c.links.Post(func() { c.write(conn) })
	})
}

func (c *legacyConn) run(caller []byte) {
	defer c.links.Post(c.stream.Close)
	defer c.cancel()
	conn, closeConn, address, err := c.links.Cluster.DialAs(c.shard, caller)
	if err != nil {
		c.links.Post(func() { c.stream.Write([]byte(shards.CloseNotice[:1] + words.OneLine(err.Error()) + "\r\n")) })
		return
	}
	context.AfterFunc(c.ctx, closeConn)
	c.links.Cluster.Go(func() { c.ping(address) })
	c.serve(conn)
}

func (c *legacyConn) serve(conn net.Conn) {
	c.links.Post(func() { c.write(conn) })
	for buf, err := make([]byte, 16<<10), error(nil); err == nil && c.ctx.Err() == nil; {
		var n int
		n, err = conn.Read(buf)
		input := bytes.Clone(buf[:n])
		c.links.Post(func() {
			c.stream.Write(input)
			c.Drained()
		})
		select {
		case <-c.hasCredit:
		case <-c.ctx.Done():
		}
	}
}

// ping closes the connection of a member that is silent for write-timeout.
func (c *legacyConn) ping(address string) {
	defer c.cancel()
	for answeredAt := time.Now(); time.Since(answeredAt) < max(c.links.Timeout(), legacySilenceMin); {
		select {
		case <-time.After(legacyPingInterval):
		case <-c.ctx.Done():
			return
		}
		if c.links.Cluster.Ping(address) {
			answeredAt = time.Now()
		}
	}
}
