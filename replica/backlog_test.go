package replica

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// votersWithThird is openVoters with a given machine for the third. It also returns the count of
// the bytes that the leader sends.
func votersWithThird(t *testing.T, third Machine) (*group, *atomic.Int64) {
	sent, opened := new(atomic.Int64), 0
	return openVoters(t, func(o *Options) {
		o.TickInterval, o.HeartbeatTicks, o.ElectionTicks, o.UnappliedBytesMax = 10*time.Millisecond, 5, 50, 2<<20
		switch opened++; opened {
		case 1:
			o.filterMessages = func(messages []raftmsg.Message) []raftmsg.Message {
				for i := range messages {
					sent.Add(int64(messages[i].SizeMax()))
				}
				return messages
			}
		case 3:
			o.Machine = third
		}
	}), sent
}

// readsCost fails if the leader sends the missing entries to the third member for each read.
func readsCost(t *testing.T, leader *Replica, sent *atomic.Int64) {
	t.Helper()
	const reads, limit = 500, 100 << 20
	sent.Store(0)
	for range reads {
		if err := readNow(t, leader); err != nil {
			t.Fatal(err)
		}
	}
	if n := sent.Load(); n > limit {
		t.Errorf("the leader sent %d MB for %d reads", n>>20, reads)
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
	g, sent := votersWithThird(t, slow)
	goOn := sync.OnceFunc(func() { close(proceed) })
	t.Cleanup(goOn) // before they are closed
	for i, data := range large(writes) {
		if err := proposeNow(t, g.replicas[0], data); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	readsCost(t, g.replicas[0], sent)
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
	g, sent := votersWithThird(t, m)
	mustClose(t, g.replicas[2])
	proposeAll(t, g.replicas[0], large(5))
	if err := g.replicas[0].Base(); err != nil {
		t.Fatal(err)
	}
	third := g.reopen(2)
	goOn := sync.OnceFunc(func() { close(proceed) })
	t.Cleanup(goOn) // before it is closed
	await(t, begun)
	for i, data := range large(100) {
		if err := proposeNow(t, g.replicas[0], data); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	readsCost(t, g.replicas[0], sent)
	goOn()
	process.Eventually(t, func() error { return readNow(t, third) }) // it has caught up, which may take longer than a read waits
}
