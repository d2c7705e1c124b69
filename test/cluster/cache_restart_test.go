package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// A full cache under load restarts one member after the other. Its backup and a consumer of its
// feed miss nothing, and files that were saved at different times change no user.
func TestFullCacheRestartsWithoutGaps(t *testing.T) {
	t.Parallel()
	backup := t.TempDir()
	file, _ := filepath.Abs("../../dist/cache.conf")
	r := newRig(t, "--include", file, "--maxmemory", "16mb", "--shutdown-delay", "0", "--sentinel-port", "0",
		"--metrics-port", "0", "--backup-url", backup)
	for i := range 3 {
		n, users := r.add(), filepath.Join(t.TempDir(), "users.acl")
		r.must(os.WriteFile(users, nil, 0o600))
		if n.Args = []string{"--aclfile", users}; i > 0 {
			n.Args = append(n.Args, "--join", r.Nodes[0].Addr())
		}
		n.MustStart(t)
	}
	r.must(r.AwaitVoters(3))
	for _, n := range r.Nodes {
		r.expect(n, "OK", "ACL", "SETUSER", n.Name)
		r.expect(n, "OK", "ACL", "SAVE")
	}
	var written, consumedRev atomic.Int64
	write := func(n *Node) {
		args := []string{"MSET"}
		for range 50 {
			args = append(args, fmt.Sprint("page:", written.Add(1)), strings.Repeat("v", 1000))
		}
		_, _ = n.Do(args...) // the member may be down
	}
	hasInfo := func(field string) bool {
		info, _ := r.Nodes[0].Do("INFO")
		return strings.Contains(info.Text, field)
	}
	process.Await(t, "the backup", func() bool { return hasInfo("backup_status:ok") })
	for hasInfo("evicted_keys:0") {
		write(r.Nodes[0])
	}
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	clients.Go(func() { consumeEveryRevision(t, r.Nodes, &consumedRev) })
	clients.Go(func() {
		for i, tick := 0, time.Tick(20*time.Millisecond); t.Context().Err() == nil; i++ {
			<-tick
			// On a busy machine the consumer could lag by more than a cache of this size retains.
			if rev, _ := r.Nodes[i%3].Do("REVISION"); consumedRev.Load() == 0 || rev.Int < consumedRev.Load()+100 {
				write(r.Nodes[i%3])
			}
		}
	})
	awaitProgress := func() {
		from := consumedRev.Load()
		process.Await(t, "the consumer", func() bool { return t.Failed() || consumedRev.Load() > from+200 })
	}
	awaitProgress()
	for _, n := range r.Nodes {
		awaitProgress()
		r.must(n.Stop(startMax))
		n.MustStart(t)
	}
	awaitProgress()
	for _, n := range r.Nodes {
		r.expect(n, `["default" "n1" "n2" "n3"]`, "ACL", "USERS")
	}
	if out, err := exec.Command(program, "check", backup).CombinedOutput(); err != nil {
		t.Errorf("redoubt check: %v\n%s", err, out)
	}
}

// consumeEveryRevision follows the feed until the test ends, and moves to the next member when its
// own stops.
func consumeEveryRevision(t *testing.T, nodes []*Node, consumedRev *atomic.Int64) {
	id, last := "$", 0
	for i := 0; t.Context().Err() == nil; i++ {
		c, err := wire.Dial(nodes[i%len(nodes)].Addr(), time.Second)
		if err != nil {
			continue
		}
		for err == nil && t.Context().Err() == nil {
			var reply wire.Reply
			if reply, err = c.Do("XREAD", "BLOCK", "100", "STREAMS", "__changes__", id); strings.HasPrefix(reply.Text, "COMPACTED") {
				t.Errorf("%s: at %s, the consumer gets %s", nodes[i%len(nodes)].Name, id, reply)
				id, last = "$", 0
			}
			for _, stream := range reply.Elems {
				for _, entry := range stream.Elems[1].Elems {
					id = entry.Elems[0].Text
					rev, _ := strconv.Atoi(id[:strings.Index(id, "-")])
					if last > 0 && rev != last && rev != last+1 {
						t.Errorf("the consumer gets revision %d after %d", rev, last)
					}
					consumedRev.Store(int64(rev))
					last = rev
				}
			}
		}
		c.Close()
	}
}
