package chaos

import (
	"math/rand/v2"

	"github.com/redoubt-db/redoubt/test/lib/messages"
)

// shardMessages has a publisher and a subscriber at the plain node of each shard. Under random
// faults some shard is nearly always about to be down, so that little more than a duplicate is
// wrong. A long run therefore begins each round with faults that excuse nothing.
func shardMessages() workload {
	var load *messages.Load
	open := func(tr *harness, _ *history, _ *client) { load = startMessages(tr, "messages", true) }
	return workload{name: "messages", open: open, beforeFaults: publishDuringMildFaults, final: func(tr *harness, _ *history, _ *client) {
		required, err := load.Finish()
		if tr.Logf("%d deliveries of messages were required under random faults", required); err != nil {
			tr.Error(err)
		}
	}}
}

func startMessages(tr *harness, channel string, excusesOutages bool) *messages.Load {
	o := messages.Options{Tags: []string{firstTag, secondTag, movingTag}, Channel: tr.key(channel), ExcusesOutages: excusesOutages}
	for _, g := range tr.shards {
		o.Nodes = append(o.Nodes, g.rig.Nodes[plainVoter].Addr)
	}
	load := messages.Start(o)
	tr.Cleanup(load.Stop)
	load.BeStrict()
	return load
}

// publishDuringMildFaults requires every acknowledged message, while each shard keeps its quorum.
func publishDuringMildFaults(tr *harness, rng *rand.Rand) {
	if !tr.has(minutes) {
		return
	}
	faults := []fault{
		{"hand over the leadership", nothing, (*lane).handOver},
		{"stop the leader in order", nothing, func(l *lane) error { return l.restart(l.leader()) }},
		{"stop one in order", nothing, func(l *lane) error { return l.restart(l.any()) }},
		{"kill -9 the leader", nothing, func(l *lane) error { return l.kill(l.leader()) }},
		{"close the connections between shards", cuts, (*lane).closeShardConnections},
	}
	load := startMessages(tr, "mild", false)
	for _, i := range rng.Perm(len(faults) * len(tr.shards)) {
		f, l := faults[i%len(faults)], &lane{harness: tr.shards[i/len(faults)], rng: rng}
		if tr.Failed() || !tr.has(f.needs) {
			continue
		}
		err := load.AwaitProgress()
		if tr.Logf("%8.3f s: %s, and no message may be lost", tr.now().Seconds(), f.name); err == nil {
			err = f.do(l)
		}
		if l.settle(); err != nil {
			tr.Errorf("%s: %v", f.name, err)
		}
	}
	required, err := load.Finish()
	if tr.Logf("%d deliveries of messages were required under mild faults", required); err != nil || required == 0 {
		tr.Errorf("of %d deliveries: %v", required, err)
	}
}
