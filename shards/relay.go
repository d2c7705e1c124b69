package shards

// A message of PUBLISH goes through the log of the publisher's shard. Then the publisher's node
// sends it to each other shard, in order and at most once. As in Redis Cluster, a shard that cannot
// be reached misses it.

// Limits of the messages for one shard.
const (
	outboxBytesMax  = 32 << 20 // queued bytes; further messages are dropped
	relayBatchBytes = 1 << 20  // approximate size of one request
	textOverhead    = 16       // bytes that are counted for each channel and message in addition to its length
)

// outbox has the alternating channels and messages that are queued for one shard.
type outbox struct {
	list    []string
	bytes   int
	sending bool
}

// Relay sends a list of alternating channels and messages to all other shards. It does not block.
func (c *Cluster) Relay(list []string) {
	t, size := c.machine.Slots(), 0
	if t == nil || t.Suspended {
		return
	}
	for _, text := range list {
		size += len(text) + textOverhead
	}
	for _, s := range t.Shards {
		begin := false
		c.withPeer(s.ID, func(p *peer) {
			if o := &p.outbox; s.ID != t.Self && o.bytes < outboxBytesMax {
				begin = !o.sending
				o.list, o.bytes, o.sending = append(o.list, list...), o.bytes+size, true
			}
		})
		if begin {
			c.Go(func() { c.sendMessages(s.ID) })
		}
	}
}

func (c *Cluster) sendMessages(id uint64) {
	for {
		var args [][]byte
		c.withPeer(id, func(p *peer) { args = p.outbox.take() })
		if args == nil {
			return
		}
		c.o.Writer.AwaitSync()
		if _, err := c.call(id, callTimeout, "RELAY", request{Args: args}); err != nil {
			c.sleep(jobEvery)
		}
	}
}

func (o *outbox) take() (args [][]byte) {
	for size := 0; len(o.list) > 0 && size < relayBatchBytes; o.list = o.list[2:] {
		n := len(o.list[0]) + len(o.list[1]) + 2*textOverhead
		args, size, o.bytes = append(args, []byte(o.list[0]), []byte(o.list[1])), size+n, o.bytes-n
	}
	if args == nil {
		*o = outbox{}
	}
	return args
}
