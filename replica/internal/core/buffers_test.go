package core

import (
	"bytes"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// writeLong proposes a command of that many times the byte 'a'.
func (m *member) writeLong(size int) (isDone *bool) {
	isDone = new(bool)
	command := bytes.Repeat([]byte{'a'}, size)
	m.propose(func(key uint64) []byte { return raftmsg.CommandData(key, 1, command) }, func(error) { *isDone = true })
	return isDone
}

// checkLongEntries fails if a message or an applied command has other bytes than writeLong gave it.
func (g *group) checkLongEntries(size int, onMessage func(*raftmsg.Message)) {
	check := func(e *raftmsg.Entry) {
		if command, _ := e.Command(); len(command) > 1 && bytes.Count(command, []byte{'a'}) != size {
			g.fail("entry %d has changed", e.Index)
		}
	}
	g.onApply = check
	g.onMessage = func(m *raftmsg.Message) {
		for i := range m.Entries {
			check(&m.Entries[i])
		}
		onMessage(m)
	}
}

func TestLongEntriesReuseAFewBuffers(t *testing.T) {
	const size, writes = 10_000, 60
	g := newGroup(t, 1, 3, groupOptions{})
	memory := map[*byte]bool{}
	g.checkLongEntries(size, func(m *raftmsg.Message) {
		for _, e := range m.Entries {
			if e.Buffer == nil || &e.Data[0] != &e.Buffer.Bytes[0] {
				g.fail("a message of type %d has a copy of entry %d", m.Type, e.Index)
			}
			memory[&e.Data[0]] = true
		}
	})
	for i := range writes {
		isDone := g.members[i%3].writeLong(size)
		g.runUntil(time.Second, func() bool { return *isDone })
	}
	if len(memory) == 0 || len(memory) > 8 {
		t.Errorf("%d writes have used %d buffers", writes, len(memory))
	}
}

// A follower's answers are lost, so only the limits stop the leader.
func TestLongEntriesInFlightAreLimited(t *testing.T) {
	const size = 500_000
	g := newGroup(t, 1, 3, groupOptions{})
	sentBytes := 0
	g.checkLongEntries(size, func(m *raftmsg.Message) {
		if m.To == 3 {
			sentBytes += len(m.Entries) * size
		}
	})
	g.cut[[2]uint64{3, 1}] = true
	for range 40 {
		isDone := g.member(1).writeLong(size)
		g.runUntil(time.Second, func() bool { return *isDone })
	}
	if sentBytes < inFlightBytesMax || sentBytes > inFlightBytesMax+uncountedBytesMax+2*size {
		t.Errorf("%d bytes are in flight", sentBytes)
	}
	clear(g.cut)
	if !g.runUntil(time.Minute, func() bool { return g.member(3).machine.index == g.lastCommand }) {
		g.fail("the follower does not catch up")
	}
}

// A leader that was cut off replaces entries while its disk is still saving them.
func TestReplacedEntriesKeepTheirBytes(t *testing.T) {
	const size = 5000
	g := newGroup(t, 1, 3, groupOptions{})
	g.checkLongEntries(size, func(*raftmsg.Message) {})
	old := g.member(1)
	g.isolate(old.id)
	old.diskStalledUntil = g.now + 6*election
	old.writeLong(size)
	old.writeLong(size)
	g.run(4 * election)
	clear(g.cut)
	for range 8 {
		g.member(2).writeLong(size)
		g.run(election)
	}
	old.kill()
	old.start() // it applies its log again
	if !g.runUntil(time.Minute, func() bool { return old.machine.index == g.lastCommand }) {
		g.fail("the former leader does not catch up")
	}
}
