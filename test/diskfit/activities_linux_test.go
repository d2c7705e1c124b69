package diskfit

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// activity needs space on the subject, or keeps its files. begin returns the function that
// completes it and checks its result, or nil.
type activity struct {
	name   string
	voters int
	begin  func(*cache) (end func())
}

// The activities that last come before those that end by themselves, so that they overlap.
var activities = []activity{
	{"repair", 3, repair},
	{"backup", 1, slowBackup},
	{"sync", 1, slowSync},
	{"feed", 1, slowFeed},
	{"send", 1, sendSnapshot},
	{"replica", 1, replicaGroup},
	{"bgsave", 1, saveTwice},
	{"move", 1, moveSlots},
	{"lower", 1, lowerMaxmemory},
	{"receive", 3, receiveSnapshot},
}

var shortForm = []string{"backup+feed"}

// No write is refused, no disk fills up, and each activity succeeds.
func TestActivitiesFitTheDisk(t *testing.T) {
	run := func(name string, list ...activity) {
		if *all || slices.Contains(shortForm, name) {
			t.Run(name, func(t *testing.T) { runActivities(t, list) })
		}
	}
	for i, a := range activities {
		run(a.name, a)
		for _, b := range activities[i+1:] {
			if name := a.name + "+" + b.name; name != "replica+move" { // a shard can have no replica group
				run(name, a, b)
			}
		}
	}
	run("feed+backup", activity{"feed", 1, slowFeed}, activity{"backup", 1, backupOfHistory})
}

func runActivities(t *testing.T, list []activity) {
	c := newCache(t, max(list[0].voters, list[len(list)-1].voters), *megabytes)
	var ends []func()
	for _, a := range list {
		if end := a.begin(c); end != nil {
			ends = append(ends, end)
		}
		c.write(3 * c.megabytes / len(list))
	}
	c.onWrite = nil
	for _, end := range ends {
		end()
	}
	c.checkPages(c.subject)
	for _, n := range c.rig.Nodes {
		if countInLog(n, "no space left")+countInLog(n, "cannot go on") > 0 {
			t.Errorf("%s has failed, or filled its disk:\n%s", n.Name, n.Log)
		}
	}
	t.Logf("%d MB were written, and at least %d MB were free", c.writeCount/pagesPerMegabyte, c.freeBytesMin>>20)
}

// everyFewSeconds keeps a slow reader from timing out.
func (c *cache) everyFewSeconds(read func()) {
	last := time.Now()
	c.onWrite = append(c.onWrite, func() {
		if time.Since(last) > 5*time.Second && !c.isSubjectPaused {
			read()
			last = time.Now()
		}
	})
}

// leadAt moves the leadership and the client to a member.
func (c *cache) leadAt(n *cluster.Node) {
	c.writeUntil(n.Name+" leads", func() bool {
		info, err := n.Info()
		if err == nil && info["node"] != info["leader"] {
			_, _ = n.Do("RAFT", "TRANSFER", info["node"]) // the next poll checks it
		}
		return err == nil && info["node"] == info["leader"]
	})
	c.connect(n)
}

func (c *cache) awaitCurrent(n *cluster.Node) {
	mark := fmt.Sprint(c.writeCount)
	c.client.MustDo(c, "SET", "mark", mark)
	c.writeDuring(func() error {
		return process.Until(waitMax, func() error {
			if r, err := n.Do("GET", "mark"); r.Text != mark {
				return fmt.Errorf("%s is behind: %s, %v", n.Name, r, err)
			}
			return nil
		})
	})
}

func repair(c *cache) func() {
	c.leadAt(c.rig.Nodes[1])
	c.subject.Kill()
	c.writeDuring(c.subject.Repair)
	c.writeDuring(func() error { return c.subject.Start() })
	c.writeDuring(func() error { return c.rig.AwaitVoters(3) })
	c.leadAt(c.subject)
	return nil
}

func slowBackup(c *cache) func() { return backUp(c, "Deleting the old state") }

// backupOfHistory begins when a slow reader has made the cache keep several times its size.
func backupOfHistory(c *cache) func() {
	end := backUp(c, "Compacting history")
	c.write(3 * c.megabytes)
	return end
}

// backUp accepts that the backup is aborted only if the subject has logged a reason.
func backUp(c *cache, reason string) func() {
	conn := wire.MustDial(c, c.subject.Addr())
	id := conn.MustDo(c, "BACKUP", "START").Fields()["id"]
	read := func() (more bool) {
		r := conn.Ask(c, "BACKUP", "READ", id)
		if countInLog(c.subject, reason) == 0 || !strings.Contains(r.Text, "needed the disk space") {
			c.must(r.Err())
		}
		return !r.Nil && r.Err() == nil
	}
	c.everyFewSeconds(func() { read() })
	return func() {
		for read() {
		}
	}
}

// slowSync fetches an RDB file, as a replica or redis-cli --rdb does.
func slowSync(c *cache) func() {
	conn, err := net.Dial("tcp", c.subject.Addr())
	c.must(err)
	c.Cleanup(func() { conn.Close() })
	in, left := bufio.NewReader(conn), int64(0)
	c.writeDuring(func() error {
		line := "\n"
		for _, err = io.WriteString(conn, "SYNC\r\n"); err == nil && line == "\n"; {
			line, err = in.ReadString('\n')
		}
		if _, err := fmt.Sscanf(line, "$%d", &left); err != nil {
			return fmt.Errorf("SYNC = %q", line)
		}
		return nil
	})
	read := func(bytes int64) {
		n, err := io.CopyN(io.Discard, in, min(bytes, left))
		left -= n
		c.must(err)
	}
	c.everyFewSeconds(func() { read(2 << 20) })
	return func() { read(left) }
}

// slowFeed keeps as much history as it can. When compaction has passed it, it begins again.
func slowFeed(c *cache) func() {
	conn, position := wire.MustDial(c, c.subject.Addr()), fmt.Sprint(c.client.MustDo(c, "REVISION").Int)
	c.onWrite = append(c.onWrite, func() {
		isDue := c.writeCount%(16*pagesPerMegabyte) == 0 && !c.isSubjectPaused
		if isDue && conn.Ask(c, "XREAD", "COUNT", "1", "STREAMS", "__changes__", position).Err() != nil {
			position = fmt.Sprint(conn.Ask(c, "REVISION").Int)
			conn.Ask(c, "XREAD", "COUNT", "1", "STREAMS", "__changes__", position) // or a busy machine compacts it before each read
		}
	})
	c.write(2 * c.megabytes)
	return nil
}

// sendSnapshot adds a learner that stalls in the middle of its snapshot.
func sendSnapshot(c *cache) func() {
	n := c.addNode()
	c.must(n.Launch("--join", c.subject.Addr(), "--join-as", "learner"))
	c.writeUntil("a snapshot arrives", func() bool {
		names, _ := filepath.Glob(filepath.Join(n.Dir, "raft", "*", "*", "snapshot-*", "*", "*"))
		return len(names) > 0
	})
	n.Pause()
	return func() {
		n.Resume()
		c.awaitCurrent(n)
		c.checkPages(n)
	}
}

func replicaGroup(c *cache) func() {
	n := c.addNode()
	n.MustStart(c)
	c.do(n, "REPLICAOF", c.subject.Host, fmt.Sprint(c.subject.Port))
	return func() { c.awaitCurrent(n) }
}

// saveTwice needs space for the old file and the new one.
func saveTwice(c *cache) func() {
	for range 2 {
		var info string
		c.client.MustDo(c, "BGSAVE")
		c.writeUntil("BGSAVE ends", func() bool {
			info = c.client.MustDo(c, "INFO", "persistence").Text
			return strings.Contains(info, "rdb_bgsave_in_progress:0")
		})
		if !strings.Contains(info, "rdb_last_bgsave_status:ok") {
			c.Errorf("BGSAVE has failed:\n%s", c.subject.Srv.Tail())
		}
	}
	return nil
}

func moveSlots(c *cache) func() {
	n := c.addNode()
	n.MustStart(c)
	c.do(c.subject, "RAFT", "SHARD", "ADD", n.Addr())
	c.do(c.subject, "RAFT", "SHARD", "MOVE", "0-2999", n.Addr())
	return func() { c.writeDuring(func() error { return c.subject.AwaitShards(2) }) }
}

func lowerMaxmemory(c *cache) func() {
	c.client.MustDo(c, "CONFIG", "SET", "maxmemory", fmt.Sprint(c.megabytes*2/3, "mb"))
	return nil
}

// receiveSnapshot stalls the subject until the log has passed it. A restart would end the other
// activity.
func receiveSnapshot(c *cache) func() {
	leader, before := c.rig.Nodes[1], countInLog(c.subject, "Received a snapshot")
	c.leadAt(leader)
	c.subject.Pause()
	c.isSubjectPaused = true
	c.write(140)
	c.do(leader, "RAFT", "SNAPSHOT")
	c.subject.Resume()
	c.writeUntil("a snapshot arrives", func() bool { return countInLog(c.subject, "Received a snapshot") > before })
	c.awaitCurrent(c.subject)
	c.isSubjectPaused = false
	c.connect(c.subject)
	return nil
}
