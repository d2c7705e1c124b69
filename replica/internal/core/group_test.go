package core

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/buffers"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// This file and member_test.go run a group of cores on one goroutine, for tests that look into a
// core or count its messages. Random faults are in the simulation of package replica.

const (
	ms        = time.Millisecond
	heartbeat = 50 * ms
	election  = 500 * ms
	traceKeep = 60 // lines that a failure prints
)

// groupOptions are the same for all members.
type groupOptions struct {
	leases, deferSyncs bool
	latency, diskTime  time.Duration
	hasExactClocks     bool
}

// group is the members, their network, and what is known to be true of all of them.
type group struct {
	*testing.T
	groupOptions
	seed    uint64
	rand    *rand.Rand
	now     time.Duration
	events  eventHeap
	count   uint64    // of the events so far
	members []*member // by ID, from 1

	cut       map[[2]uint64]bool
	delay     map[uint64]time.Duration // of the messages from and to a member
	onMessage func(m *raftmsg.Message)
	onApply   func(e *raftmsg.Entry)
	buffers   buffers.Pool

	commands     map[uint64]uint64 // the key of each command that any member has applied, by index
	lastCommand  uint64            // the highest of those indexes
	lastWrite    map[byte]uint64   // likewise, of those that write each key
	appliedKeys  map[uint64]bool
	droppedKeys  map[uint64]bool
	leaderByTerm map[uint64]uint64
	lastKey      uint64

	trace []traceLine
}

type event struct {
	at     time.Duration
	number uint64
	run    func()
}

type eventHeap []event

func (h eventHeap) Len() int      { return len(h) }
func (h eventHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *eventHeap) Push(e any)   { *h = append(*h, e.(event)) }

func (h eventHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].number < h[j].number
}

func (h *eventHeap) Pop() any {
	e := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return e
}

type traceLine struct {
	at   time.Duration
	node uint64
	text string
}

// newGroup forms a group of that many voters. Member 1 leads it.
func newGroup(t *testing.T, seed uint64, voters int, o groupOptions) *group {
	o.latency, o.diskTime = max(o.latency, ms/10), max(o.diskTime, ms/10)
	g := &group{
		T: t, groupOptions: o, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), now: time.Second, cut: map[[2]uint64]bool{},
		commands: map[uint64]uint64{}, lastWrite: map[byte]uint64{}, appliedKeys: map[uint64]bool{}, droppedKeys: map[uint64]bool{},
		leaderByTerm: map[uint64]uint64{},
	}
	first := g.addMember()
	g.mustWrite(first)
	for range voters - 1 {
		m := g.addMember()
		g.mustChange(first, raftmsg.AddLearner, m.id)
		g.mustChange(first, raftmsg.AddVoter, m.id)
	}
	g.run(election)
	return g
}

func (g *group) member(id uint64) *member { return g.members[id-1] }

func (g *group) after(d time.Duration, run func()) {
	g.count++
	heap.Push(&g.events, event{g.now + d, g.count, run})
}

// step runs the next event, unless that is later than the limit.
func (g *group) step(limit time.Duration) bool {
	if len(g.events) == 0 || g.events[0].at > limit {
		g.now = limit
		return false
	}
	e := heap.Pop(&g.events).(event)
	g.now = e.at
	e.run()
	return true
}

func (g *group) run(d time.Duration) { g.runUntil(d, func() bool { return false }) }

// runUntil reports whether a condition came true within a time.
func (g *group) runUntil(d time.Duration, condition func() bool) bool {
	for limit := g.now + d; !condition(); {
		if !g.step(limit) {
			return false
		}
	}
	return true
}

func (g *group) note(node uint64, format string, args ...any) {
	line := traceLine{g.now, node, fmt.Sprintf(format, args...)}
	g.trace = append(g.trace[max(0, len(g.trace)-traceKeep):], line)
}

func (g *group) fail(format string, args ...any) {
	g.Helper()
	var text strings.Builder
	for _, line := range g.trace {
		fmt.Fprintf(&text, "%12v  member %d: %s\n", line.at, line.node, line.text)
	}
	for _, m := range g.members {
		if c := m.core; c != nil {
			fmt.Fprintf(&text, "member %d: %v, leader %+v, %+v, %+v, lost term %d\n", m.id, c.role, c.leader, c.Status(), c.members,
				c.guard.lostEntriesTerm)
		}
	}
	g.Fatalf("seed %d, %+v, at %v: %s\n%s", g.seed, g.groupOptions, g.now, fmt.Sprintf(format, args...), &text)
}

// send delivers a message in its encoded form, unless its link is cut.
func (g *group) send(m raftmsg.Message) {
	if g.onMessage != nil {
		g.onMessage(&m)
	}
	payload, to := raftmsg.AppendBatch(nil, 1, []raftmsg.Message{m}), g.member(m.To)
	m.Release()
	deliver := func() {
		to.do(func(now time.Duration) {
			messages, _, err := raftmsg.Decoder{Pool: &g.buffers}.DecodeBatch(nil, payload)
			if err != nil {
				g.fail("%+v is not decoded: %v", m, err)
			}
			to.core.Receive(now, messages)
		})
	}
	if !g.cut[[2]uint64{m.From, m.To}] {
		g.after(g.latency+max(g.delay[m.From], g.delay[m.To]), deliver)
	}
}

// isolate cuts all links of a member.
func (g *group) isolate(id uint64) {
	for _, other := range g.members {
		g.cut[[2]uint64{id, other.id}], g.cut[[2]uint64{other.id, id}] = true, true
	}
}

// leader returns the running leader of the highest term, or nil.
func (g *group) leader() (leader *member) {
	for _, m := range g.members {
		if m.core != nil && m.core.isLeader() && (leader == nil || m.core.state.Term > leader.core.state.Term) {
			leader = m
		}
	}
	return leader
}

// applied checks a command that a member applies.
func (g *group) applied(m *member, e *raftmsg.Entry) {
	if key, known := g.commands[e.Index]; known && key != e.Key() {
		g.fail("member %d applies another command at index %d than an earlier member", m.id, e.Index)
	} else if !known && e.Index < g.lastCommand {
		g.fail("member %d applies a command at index %d, where an earlier member had none", m.id, e.Index)
	}
	for index := m.machine.index + 1; index < e.Index; index++ {
		if _, skipped := g.commands[index]; skipped {
			g.fail("member %d skips the command at index %d", m.id, index)
		}
	}
	if g.droppedKeys[e.Key()] {
		g.fail("member %d applies a proposal that was reported as dropped", m.id)
	}
	command, _ := e.Command()
	g.commands[e.Index], g.appliedKeys[e.Key()] = e.Key(), true
	g.lastCommand, g.lastWrite[command[0]] = max(g.lastCommand, e.Index), max(g.lastWrite[command[0]], e.Index)
}

// tryWrite reports whether a write at a member succeeds within a time. It proposes repeatedly.
func (g *group) tryWrite(m *member, limit time.Duration) bool {
	written := false
	for end := g.now + limit; g.now < end && !written; {
		m.write('a', func(err error) { written = written || err == nil })
		g.runUntil(min(election/2, end-g.now), func() bool { return written })
	}
	return written
}

func (g *group) mustWrite(m *member) {
	g.Helper()
	if !g.tryWrite(m, 20*election) {
		g.fail("member %d cannot write", m.id)
	}
}

// mustRead returns how long a read at a member takes.
func (g *group) mustRead(m *member) time.Duration {
	g.Helper()
	start, read := g.now, false
	m.read(func(err error) { read = err == nil })
	if !g.runUntil(20*election, func() bool { return read }) {
		g.fail("member %d cannot read", m.id)
	}
	return g.now - start
}

func (g *group) mustChange(at *member, kind raftmsg.ChangeKind, node uint64) {
	g.Helper()
	isMade := func() bool {
		m := &at.core.members
		return [...]bool{raftmsg.AddVoter: m.IsVoter(node), raftmsg.AddLearner: m.IsMember(node),
			raftmsg.Remove: slices.Contains(m.Removed, node)}[kind]
	}
	for range 20 {
		if at.change(kind, node); g.runUntil(election/2, isMade) {
			return
		}
	}
	g.fail("change %d of member %d is not made", kind, node)
}
