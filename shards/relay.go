package shards

import (
	"bytes"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/shards/internal/outbox"
	"github.com/redoubt-db/redoubt/shards/router"
	"github.com/redoubt-db/redoubt/sm"
)

// A message goes through the log of the publisher's shard. Then the node that has proposed it sends
// it through the log of each other shard, and repeats that request until it has a reply. The
// publisher may wait for those replies, so that its next message cannot overtake this one.
//
// Only that node has to know of the message: if it crashes, the publisher has no reply.

const (
	// shardWaitMax is how long a client waits for another shard. It covers an election.
	shardWaitMax = 3 * time.Second
	// attemptTimeMin is after how long another member gets a request that may be repeated.
	attemptTimeMin = time.Second
	// attemptTimePerByte gives a large request time to cross a slow link.
	attemptTimePerByte = 10 * time.Microsecond
	// relayAgeMax is for how long a message waits for a shard that takes none.
	relayAgeMax = 15 * time.Second
)

// Relay sends messages to the other shards, and retains them. It does not block. done, which may be
// nil, is called on any goroutine when the shards that are up have them. It gets the number of
// their subscribers for each message.
func (c *Cluster) Relay(list []keyspace.PubSubMessage, done func(receivers []int64)) {
	if !c.IsOneServer() { // shard channels stay in their shard
		list = slices.DeleteFunc(slices.Clone(list), func(m keyspace.PubSubMessage) bool { return m.Sharded })
	}
	batch := outbox.NewBatch(list, time.Now(), done)
	defer batch.Release()
	t := c.machine.Slots()
	for i := 0; t != nil && !t.Suspended && len(list) > 0 && i < len(t.Shards); i++ {
		var queue *outbox.Queue
		id := t.Shards[i].ID
		if id == t.Self {
			continue
		}
		c.withPeer(id, func(p *peerShard) { queue = p.outbox })
		if queue.Add(batch, !c.isDown(id)) {
			c.Go(func() { c.sendMessages(id, queue) })
		}
	}
}

func (c *Cluster) sendMessages(id uint64, queue *outbox.Queue) {
	var receivers []int64
	for list, since := queue.Next(nil); list != nil; {
		overdue := time.AfterFunc(time.Until(since.Add(shardWaitMax)), queue.StopWaiting)
		if since = queue.NewestInFlight(); receivers != nil { // the shard is only slow
			since = time.Now()
		}
		receivers = c.sendRelayed(id, list, since)
		overdue.Stop()
		list, since = queue.Next(receivers)
	}
}

// sendRelayed returns the receivers of each message, or nil if they are not known.
func (c *Cluster) sendRelayed(id uint64, list []keyspace.PubSubMessage, since time.Time) []int64 {
	own := c.o.DescribeGroup()
	if len(own.Nodes) == 1 {
		c.o.Writer.AwaitSync() // a single node applies before it syncs
	}
	relayID := keyspace.RelayID{Node: own.selfID(), Incarnation: c.incarnation, Serial: c.relaySerial.Add(1)}
	within := attemptTimeMin
	q := peerRequest{Data: relayID.Append(nil)}
	for _, m := range list {
		within += time.Duration(len(m.Payload)) * attemptTimePerByte
		isSharded := byte(0)
		if m.Sharded {
			isSharded = 1
		}
		q.Data = append(q.Data, isSharded)
		q.Args = append(q.Args, m.Channel, m.Payload)
	}
	for ; time.Since(since) < relayAgeMax && c.ctx.Err() == nil; within = min(within+within/4, callTimeout) {
		a, err := c.call(id, min(within, callTimeout), "RELAY", q)
		if err == nil {
			return a.Counts
		}
		c.sleep(retryEvery)
	}
	c.o.Log.Warn("Subscribers of another shard may have missed messages", "shard", members.FormatID(id), "messages", len(list))
	return nil
}

// serveRelay answers RELAY.
func (c *Cluster) serveRelay(q *peerRequest) (receivers []int64, err error) {
	args := append([][]byte{[]byte(sm.RelayedOnceCommand), q.Data}, q.Args...)
	replies := make(chan []byte, 1)
	c.o.Writer.Submit(0, args, func(reply []byte, _ bool) { replies <- bytes.Clone(reply) })
	reply := <-replies
	if len(reply) == 0 || reply[0] == '-' {
		return nil, client.ErrorReply("TRYAGAIN the messages may not have been published")
	}
	for _, element := range router.Elements(reply) {
		n, _ := router.SplitHeader(element)
		receivers = append(receivers, int64(n))
	}
	return receivers, nil
}
