package clients

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestLagIsRelativeToAnotherMember(t *testing.T) {
	for name, steps := range map[string][]struct{ own, others, wantSeconds uint64 }{
		"all are slow alike":      {{10, 11, 0}, {11, 12, 0}, {12, 13, 0}, {13, 13, 0}},
		"it falls behind":         {{10, 20, 0}, {12, 30, 1}, {14, 40, 2}, {25, 50, 2}, {45, 50, 1}, {50, 50, 0}},
		"the others stop serving": {{10, 20, 0}, {10, 30, 1}, {10, 0, 0}, {10, 30, 0}},
		"it is ahead":             {{20, 10, 0}, {20, 10, 0}},
	} {
		var m lagMeter
		for i, s := range steps {
			if got := m.measure(time.Unix(int64(i), 0), s.own, s.others); got != time.Duration(s.wantSeconds)*time.Second {
				t.Errorf("%s: after %d s the lag is %v, want %d s", name, i, got, s.wantSeconds)
			}
		}
	}
}

func TestLaggingMemberDisconnectsItsClients(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var elsewhere atomic.Uint64
	n.Service.node.AppliedElsewhere = elsewhere.Load
	c := n.dial(t)
	c.Want("PING", "PONG")
	// The node reads the field only with this directive. The race detector would miss that order
	// if the change went through a socket.
	if err := n.conf.Change([][2]string{{"no-leader-timeout", "1000"}}); err != nil {
		t.Fatal(err)
	}
	elsewhere.Store(1 << 40)
	if r, err := c.Read(); err == nil || !n.noLeaderTimedOut.Load() {
		t.Fatalf("the client has read %s, %v", r, err)
	}
	elsewhere.Store(0)
	process.Await(t, "it serves again", func() bool { _, err := n.dial(t).Do("GET", "k"); return err == nil })
}
