package chaos

import (
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	kindCountSubscribed   = "PUBLISH subscribed"
	kindCountUnsubscribed = "PUBLISH unsubscribed"

	// storeReceivers makes the members' states differ if their counts do.
	storeReceivers = "local n = redis.call('PUBLISH', ARGV[1], '') redis.call('INCRBY', KEYS[1], n) return n"

	// countedTimeMin is shorter than the silence after which a member's subscribers stop counting.
	countedTimeMin = 2 * time.Second
)

// A subscriber is counted at another member from the confirmation of SUBSCRIBE to that of
// UNSUBSCRIBE. Each connection also stays in a common channel, whose count snapshots have to carry.
// In the end nothing is counted, although connections have died with their members.
func subscriberCounts() workload {
	return workload{name: "subscribers", clientsPerNode: 1, run: subscribeAndCount, final: awaitNoSubscribers, check: checkSubscriberCounts}
}

func subscribeAndCount(tr *harness, h *history, c *client) {
	publisher, common := &client{id: c.id, node: tr.voters()[(c.id+1)%voters]}, tr.key("channel")
	defer publisher.close()
	c.first = []string{"SUBSCRIBE", common}
	publish := func(kind, channel string) {
		tr.ask(h, publisher, kind, []string{"EVAL", storeReceivers, "1", tr.key("receivers"), channel})
	}
	change := func(command, channel string) bool {
		o := op{kind: command, client: c.id, args: []string{command, channel}, begin: tr.now()}
		o.reply, o.result = c.do(o.args)
		for o.ok() && (o.reply.Elems[0].Text == "message" || o.reply.Elems[1].Text != channel) {
			o.reply, o.result = c.nextMessage()
		}
		o.conn, o.end = c.conns, tr.now()
		if h.add(o); !o.ok() {
			c.close()
		}
		return o.ok()
	}
	for n := 0; tr.running(); n++ {
		if channel := tr.key("channel", c.id, n); change("SUBSCRIBE", channel) {
			if publish(kindCountSubscribed, channel); change("UNSUBSCRIBE", channel) {
				publish(kindCountUnsubscribed, channel)
			}
		}
		publish("PUBLISH", common)
		tr.wait(20 * time.Millisecond)
	}
}

func (c *client) nextMessage() (wire.Reply, outcome) {
	r, err := c.conn.Read()
	if err != nil || r.Err() != nil {
		return c.lost()
	}
	return r, done
}

func awaitNoSubscribers(tr *harness, _ *history, c *client) {
	err := process.Until(time.Minute, func() error {
		if r, result := c.do([]string{"PUBSUB", "CHANNELS", tr.key("channel") + "*"}); result != done || len(r.Elems) > 0 {
			return fmt.Errorf("all subscribers are gone, but PUBSUB CHANNELS is %s: %s", result, r)
		}
		return nil
	})
	if err != nil {
		tr.Error(err)
	}
}

func checkSubscriberCounts(ops []op) (wrong []string) {
	subscribed, counted := map[int]op{}, map[int]op{} // the last of each client
	for _, o := range ops {
		switch count := counted[o.client]; {
		case o.kind == "SUBSCRIBE":
			subscribed[o.client] = o
		case o.kind == kindCountSubscribed:
			counted[o.client] = o
		case !o.ok():
		case o.kind == kindCountUnsubscribed && o.reply.Int != 0:
			wrong = append(wrong, fmt.Sprintf("counted after UNSUBSCRIBE: %s", o))
		case o.kind == "UNSUBSCRIBE" && count.ok() && count.reply.Int != 1 && count.end-subscribed[o.client].begin < countedTimeMin:
			wrong = append(wrong, fmt.Sprintf("not counted once:\n%s\n%s\n%s", subscribed[o.client], count, o))
		}
	}
	return wrong
}
