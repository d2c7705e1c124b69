package replica

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/test/process"
)

// trio is three voters. The first one leads.
type trio struct {
	replicas []*Replica
	options  []Options
	sent     atomic.Int64 // bytes sent by the leader
}

func newTrio(t *testing.T, machines ...Machine) *trio {
	t.Helper()
	g := &trio{}
	for i, m := range machines {
		o := testOptions(t, m)
		o.TickInterval, o.UnappliedBytesMax = 10*time.Millisecond, 2<<20
		g.options = append(g.options, o)
		if i == 0 {
			o.filterMessages = g.count
			g.replicas = append(g.replicas, mustOpen(t, o))
			continue
		}
		r := openJoiner(t, g.replicas[0], o)
		introduce(g.replicas[i-1], r)
		g.replicas = append(g.replicas, r)
		addVoter(t, g.replicas[0], r.ID())
	}
	return g
}

func (tr *trio) count(messages []raftmsg.Message) []raftmsg.Message {
	for i := range messages {
		tr.sent.Add(int64(messages[i].SizeMax()))
	}
	return messages
}

// readsCost fails if the leader sends the missing entries to the third member for each read.
func (tr *trio) readsCost(t *testing.T) {
	t.Helper()
	const reads, limit = 500, 100 << 20
	tr.sent.Store(0)
	for range reads {
		if err := readNow(t, tr.replicas[0]); err != nil {
			t.Fatal(err)
		}
	}
	if sent := tr.sent.Load(); sent > limit {
		t.Errorf("the leader sent %d MB for %d reads", sent>>20, reads)
	}
}

func large(n int) (list []string) {
	for range n {
		list = append(list, strings.Repeat("x", 256<<10))
	}
	return list
}

// TestSlowMemberStopsNobody: one of three members does not apply entries while the others write.
// Later it applies them all.
func TestSlowMemberStopsNobody(t *testing.T) {
	const writes = 100
	proceed := make(chan struct{})
	slow := newCounting()
	slow.onApply = func(Entry) { <-proceed }
	g := newTrio(t, newCounting(), newCounting(), slow)
	goOn := sync.OnceFunc(func() { close(proceed) })
	t.Cleanup(goOn) // before they are closed
	for i, data := range large(writes) {
		if err := proposeNow(t, g.replicas[0], data); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	g.readsCost(t)
	if info := g.replicas[2].Info(); info.LastLogIndex > writes/2 {
		t.Errorf("the slow member has accepted entries up to %d", info.LastLogIndex)
	}
	goOn()
	process.Eventually(t, func() error {
		if got := len(slow.log()); got != writes {
			return fmt.Errorf("the slow member has %d entries of %d", got, writes)
		}
		return nil
	})
}

// TestSnapshotStopsNobody: one of three members installs a snapshot while the others write.
func TestSnapshotStopsNobody(t *testing.T) {
	proceed, begun := make(chan struct{}), make(chan struct{})
	m := &slowRecovery{counting: newCounting()}
	begin := sync.OnceFunc(func() { close(begun) })
	m.meanwhile = func() { begin(); <-proceed }
	g := newTrio(t, newCounting(), newCounting(), m)
	mustClose(t, g.replicas[2])
	proposeAll(t, g.replicas[0], large(5))
	if err := g.replicas[0].Base(); err != nil {
		t.Fatal(err)
	}
	o := g.options[2]
	o.JoinGroupID = 0
	third, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = third.Close() })
	goOn := sync.OnceFunc(func() { close(proceed) })
	t.Cleanup(goOn) // before it is closed
	introduce(g.replicas[0], third)
	await(t, begun)
	for i, data := range large(100) {
		if err := proposeNow(t, g.replicas[0], data); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	g.readsCost(t)
	goOn()
	process.Eventually(t, func() error { return readNow(t, third) }) // it has caught up, which may take longer than a read waits
}
