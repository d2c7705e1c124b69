package core

import (
	"testing"
	"time"
)

// mustReadLocal returns how long a local read at a member takes.
func (g *group) mustReadLocal(m *member) time.Duration {
	g.Helper()
	start, read := g.now, false
	m.do(func(now time.Duration) { m.core.ReadLocal(now, func(err error) { read = err == nil }) })
	if !g.runUntil(election, func() bool { return read }) {
		g.fail("member %d cannot read locally", m.id)
	}
	return g.now - start
}

func TestLocalReadSeesAcknowledgedWrite(t *testing.T) {
	for _, leases := range []bool{false, true} {
		for _, pair := range [][2]uint64{{1, 2}, {2, 1}, {2, 3}} {
			g := newGroup(t, 1, 3, groupOptions{leases: leases})
			writer, reader := g.member(pair[0]), g.member(pair[1])
			for range 500 {
				g.mustWrite(writer)
				if took := g.mustReadLocal(reader); reader.machine.index != g.lastCommand || took >= 3*ms/2 {
					g.fail("member %d reads index %d of %d, after %v", reader.id, reader.machine.index, g.lastCommand, took)
				}
			}
		}
	}
}

// TestLocalReadOfLaggingMember: only reads of the written key wait, only once, and not for long.
func TestLocalReadOfLaggingMember(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	reader := g.member(2)
	isFresh := func(key byte) bool { return reader.core.Tracker().IsFreshFor(0, [][]byte{{key}}) }
	if !isFresh('a') {
		g.fail("an idle member has to wait")
	}
	reader.diskStalledUntil = g.now + election
	if g.mustWrite(g.member(1)); isFresh('a') || !isFresh('b') {
		g.fail("after a write of a, a is fresh: %v, b: %v", isFresh('a'), isFresh('b'))
	}
	if took := g.mustReadLocal(reader); took < heartbeat || took > 3*heartbeat {
		g.fail("the first read takes %v", took)
	}
	for range 5 {
		if g.run(heartbeat); g.mustReadLocal(reader) != 0 {
			g.fail("a later read waits too")
		}
	}
	g.run(election)
	g.mustWrite(g.member(1))
	if g.mustReadLocal(reader); reader.machine.index != g.lastCommand {
		g.fail("a read misses a write after the member has caught up")
	}
}

// TestLocalReadWithoutQuorum: the reader has an entry of whose commit it never learns.
func TestLocalReadWithoutQuorum(t *testing.T) {
	for _, leases := range []bool{false, true} {
		g := newGroup(t, 1, 3, groupOptions{leases: leases})
		reader := g.member(2)
		g.member(1).write('a', func(error) {})
		if !g.runUntil(heartbeat, func() bool { return !reader.core.Tracker().IsFresh() }) {
			g.fail("the entry does not arrive")
		}
		g.isolate(reader.id)
		if g.mustReadLocal(reader); reader.core.Tracker().HasLease() {
			g.fail("a read gives up waiting while the member holds a lease")
		}
	}
}
