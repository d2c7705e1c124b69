package inmemory

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// slowDisk opens no file until ready is closed.
type slowDisk struct {
	disk.FS
	ready <-chan struct{}
}

func (d slowDisk) Open(name string) (disk.File, error) {
	<-d.ready
	return d.FS.Open(name)
}

// The former leader has all writes, and runs, but takes long to open its files.
func TestMajorityWaitsForLoadingVoter(t *testing.T) {
	for _, test := range []struct {
		delay     time.Duration
		keepsKeys bool
	}{{time.Minute, true}, {6 * time.Minute, false}} {
		t.Run(fmt.Sprint(test.delay), func(t *testing.T) {
			simnode.Run(t, func(w *simnode.World) {
				c := startCache(w, 3, "replicated")
				w.Advance(time.Second)
				c.leaderFirst()
				slow := c.nodes[0]
				w.Await(time.Minute, "a power loss takes entries", func() bool {
					return strings.Contains(c.nodes[1].Must("INFO", "persistence").Text, "syncs_deferred:1")
				})
				c.nodes[1].PowerLoss()
				slow.Kill()
				ready := make(chan struct{})
				slow.Configure = func(o *server.Options) { o.Host.RaftFS = slowDisk{o.Host.RaftFS, ready} }
				slow.Start()
				c.nodes[1].Start()
				w.Advance(test.delay)
				if hasResumed := hasLogged(w, c.nodes[2], "Alarm DATALOSS"); hasResumed == test.keepsKeys {
					w.T.Errorf("the group has resumed: %t", hasResumed)
				}
				close(ready)
				c.awaitService()
				c.want(test.keepsKeys, true)
			})
		})
	}
}

func TestSetAsideFolderInMemoryPromisesNoKeys(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		w.Advance(time.Second)
		c.leaderFirst()
		absent := c.nodes[0]
		w.Cut(absent)
		for _, n := range c.nodes[1:] {
			n.Kill()
			n.Start()
		}
		c.awaitMajority(c.nodes[1:]...)
		w.Network.Heal()
		c.awaitService()
		w.Advance(2 * time.Second)
		alarms := absent.Must("RAFT", "ALARM", "LIST").String()
		if !strings.Contains(alarms, "SETASIDE") || !strings.Contains(alarms, "no keys") {
			w.T.Errorf("the alarms are %s", alarms)
		}
	})
}
