package core

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// The leader's heartbeats arrive, but it gets no request. A new read begins every 10 ms.
func TestUnansweredReadIndexBacksOff(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	reader, requests, waiting := g.member(2), 0, 0
	readFor := func(d time.Duration) {
		for range d / (10 * ms) {
			waiting++
			reader.read(func(error) { waiting-- })
			g.run(10 * ms)
		}
	}
	g.cut[[2]uint64{2, 1}] = true
	readFor(election)
	g.onMessage = func(m *raftmsg.Message) {
		if m.Type == raftmsg.ReadIndex {
			requests++
		}
	}
	readFor(4 * election)
	if requests < 6 || requests > 10 { // clocks drift
		t.Errorf("%d requests in four election timeouts, want about 8", requests)
	}
	clear(g.cut)
	if !g.runUntil(election*2/3, func() bool { return waiting == 0 }) {
		t.Errorf("%d reads still wait after the link is back", waiting)
	}
	if took := g.mustRead(reader); took > 5*ms {
		t.Errorf("the next read takes %v", took)
	}
}

func TestOverlappingReadsSendOneRequestEach(t *testing.T) {
	const reads = 3
	g := newGroup(t, 1, 3, groupOptions{latency: 10 * ms})
	reader, requests, waiting := g.member(2), 0, reads
	g.mustRead(reader)
	g.onMessage = func(m *raftmsg.Message) {
		if m.Type == raftmsg.ReadIndex {
			requests++
		}
	}
	for range reads {
		reader.do(func(time.Duration) {
			reader.core.readThroughRaft(func(error) { waiting-- })
			reader.core.process()
		})
		g.run(5 * ms)
	}
	g.run(election)
	if waiting > 0 || requests != reads {
		t.Errorf("%d reads have sent %d requests, and %d still wait", reads, requests, waiting)
	}
}

func TestReadIndexRequestsShareHeartbeats(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	learner, waiting := g.addMember(), 100
	g.mustChange(g.member(1), raftmsg.AddLearner, learner.id)
	g.run(election)
	heartbeats := map[uint64]int{}
	g.onMessage = func(m *raftmsg.Message) {
		if m.Type == raftmsg.Heartbeat {
			heartbeats[m.To]++
		}
	}
	g.runUntil(election, func() bool { return len(heartbeats) > 0 })
	clear(heartbeats)
	for range waiting {
		learner.do(func(time.Duration) {
			learner.core.readThroughRaft(func(error) { waiting-- })
			learner.core.process()
		})
	}
	g.run(heartbeat / 2)
	if waiting > 0 || heartbeats[learner.id] > 0 || heartbeats[2] > unansweredHeartbeatsMax+1 {
		t.Errorf("%d reads wait for the next tick; heartbeats by member: %v", waiting, heartbeats)
	}
}

// The answer to a request from before a read may lack a write that was acknowledged before it.
func TestReadDuringBackOffNeedsALaterRequest(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	reader, finished := g.member(2), ""
	read := func(name string) {
		reader.do(func(time.Duration) {
			reader.core.readThroughRaft(func(err error) {
				reader.must(err)
				finished += name
			})
			reader.core.process()
		})
	}
	var answers []raftmsg.Message
	g.onMessage = func(m *raftmsg.Message) {
		if m.Type == raftmsg.ReadIndexResp {
			answers = append(answers, *m)
		}
	}
	g.cut[[2]uint64{1, 2}] = true
	read("a")
	g.run(readRetryMin * 5 / 4)
	g.mustWrite(g.member(1))
	read("b")
	g.run(5 * ms)
	if len(answers) != 2 {
		t.Fatalf("%d requests were answered, want the two from before b", len(answers))
	}

	reader.do(func(now time.Duration) { reader.core.Receive(now, answers) })
	g.run(5 * ms)
	if finished != "a" {
		t.Fatalf("the late answers finish %q, want only a", finished)
	}
	clear(g.cut)
	if !g.runUntil(election, func() bool { return finished == "ab" }) {
		t.Error("b still waits after the link is back")
	}
}
