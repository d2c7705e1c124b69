package chaos

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/pipelines"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const pipelinePause = 10 * time.Millisecond

// splitPipelines has plain clients at both shards. Their keys are in both shards and in the slot
// that moves. Each client checks its replies as they arrive.
func splitPipelines() workload {
	return workload{name: "pipelines", clientsPerNode: 1, run: sendPipelines}
}

func sendPipelines(tr *harness, h *history, c *client) {
	p := pipelines.New(pipelines.Options{
		Address: tr.shards[c.id%2].rig.Nodes[plainVoter].Addr, Prefix: fmt.Sprintf("r%d:pipelines:%d", tr.round, c.id),
		Tags: []string{firstTag, secondTag, movingTag, movingTag, ""}, Random: c.rng, ReplyMax: forwardedMax,
	})
	defer p.Close()
	restores := tr.restoreSteps.Load()
	forgetRestored := func() {
		if now := tr.restoreSteps.Load(); now != restores {
			restores = now
			p.UseNewKeys()
		}
	}
	for ; tr.running(); tr.wait(pipelinePause) {
		o := op{kind: "pipeline", client: c.id, begin: tr.now(), result: unknown}
		if forgetRestored(); restores%2 == 0 {
			ok, violation := p.Send(true)
			if violation != nil && restores == tr.restoreSteps.Load() {
				tr.Errorf("client %d at %s: %s", c.id, tr.now(), clip(violation.Error()))
			}
			if o.end = tr.now(); ok {
				o.result = done
			}
			h.add(o)
		}
	}
	forgetRestored()
	err := process.Until(progressMax, func() error {
		if tr.Failed() {
			return nil
		}
		ok, violation := p.ReadAll()
		if violation != nil {
			tr.Errorf("client %d at the end: %s", c.id, clip(violation.Error()))
		} else if !ok {
			return errors.New("the keys of the pipelines cannot be read")
		}
		return nil
	})
	if err != nil {
		tr.Error(err)
	}
}

// closeShardConnections closes what the other shard has opened to this one, several times. Unlike a
// cut, that leaves the sender free to try again at once.
func (l *lane) closeShardConnections() error {
	for range 10 {
		for _, n := range l.voters() {
			list, _ := n.Do("RAFT", "LOCAL", "CLIENT", "LIST") // the other lane may have stopped the node
			for field := range strings.FieldsSeq(list.Text) {
				isPeer := func(peer *cluster.Node) bool { return strings.HasPrefix(field, "addr="+peer.Host+":") }
				if slices.ContainsFunc(l.otherShard().rig.Nodes, isPeer) {
					_, _ = n.Do("RAFT", "LOCAL", "CLIENT", "KILL", "ADDR", strings.TrimPrefix(field, "addr="))
				}
			}
		}
		l.sleepUpTo(l.faultMax / 5)
	}
	return nil
}
