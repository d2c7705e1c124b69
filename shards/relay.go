package shards

// A message of PUBLISH goes through the log of the publisher's shard. Then the publisher's node sends it to each other shard, in order and at
// most once. As in Redis Cluster, a shard that cannot be reached misses it.

// Limits of the messages for one shard.
const (
	outboxBytesMax = 32 << 20 // that wait; further ones are dropped
	relayedBytes   = 1 << 20  // that are sent at once, about
	textOverhead   = 16       // bytes that a channel or a message counts for in addition
)

// outbox has the channels and messages, in turn, that wait for one shard.
type outbox struct {
	list    []string
	bytes   int
	sending bool
}

// Relay sends channels and messages, in turn, to all other shards. It does not block.
func (c *Cluster) Relay(list []string) {
	t, size := c.machine.Slots(), 0
	if t == nil || t.Doubt {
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
		if _, err := c.ask(id, askMax, "RELAY", question{Args: args}); err != nil {
			c.rest(jobEvery)
		}
	}
}

func (o *outbox) take() (args [][]byte) {
	for size := 0; len(o.list) > 0 && size < relayedBytes; o.list = o.list[2:] {
		n := len(o.list[0]) + len(o.list[1]) + 2*textOverhead
		args, size, o.bytes = append(args, []byte(o.list[0]), []byte(o.list[1])), size+n, o.bytes-n
	}
	if args == nil {
		*o = outbox{}
	}
	return args
}
