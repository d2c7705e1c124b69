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

// pubSubOutbox has the alternating channels and messages that are queued for one shard.
type pubSubOutbox struct {
	channelsAndMessages []string
	queuedBytes         int
	sending             bool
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
		c.withPeer(s.ID, func(p *peerShard) {
			if o := &p.pubSubOutbox; s.ID != t.Self && o.queuedBytes < outboxBytesMax {
				begin = !o.sending
				o.channelsAndMessages = append(o.channelsAndMessages, list...)
				o.queuedBytes += size
				o.sending = true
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
		c.withPeer(id, func(p *peerShard) { args = p.pubSubOutbox.take() })
		if args == nil {
			return
		}
		c.o.Writer.AwaitSync()
		if _, err := c.call(id, callTimeout, "RELAY", peerRequest{Args: args}); err != nil {
			c.sleep(jobEvery)
		}
	}
}

func (o *pubSubOutbox) take() (args [][]byte) {
	for size := 0; len(o.channelsAndMessages) > 0 && size < relayBatchBytes; o.channelsAndMessages = o.channelsAndMessages[2:] {
		n := len(o.channelsAndMessages[0]) + len(o.channelsAndMessages[1]) + 2*textOverhead
		args = append(args, []byte(o.channelsAndMessages[0]), []byte(o.channelsAndMessages[1]))
		size += n
		o.queuedBytes = o.queuedBytes - n
	}
	if args == nil {
		*o = pubSubOutbox{}
	}
	return args
}
