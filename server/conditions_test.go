package server

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestFullDisks: a follower whose disk fills up warns all members early. They continue without it,
// until the voters with free space are no longer a quorum.
func TestFullDisks(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		nodes, _ := formGroup(t, 0, 0, 0)
		var logs [3]talk.Log
		for i, n := range nodes {
			n.Close()
			n.log = &logs[i]
			n.open(t)
		}
		full := nodes[2]
		alarms := func(n *groupNode) string { return n.do(t, "RAFT ALARM LIST").String() }
		process.Await(t, "a quiet beginning", func() bool { return alarms(nodes[0])+alarms(nodes[1])+alarms(full) == "[][][]" })
		free, err := diskspace.Free(full.dir)
		if err != nil {
			t.Fatal(err)
		}
		reserve := func(n *groupNode, bytes int64) {
			t.Helper()
			if got := n.do(t, "CONFIG SET free-space-reserve "+strconv.FormatInt(bytes, 10)).String(); got != "OK" {
				t.Fatal(got)
			}
		}
		// Members poll each other, so an alarm that ends at once may never reach all logs.
		var raised []string
		awaitAlarm := func(name string, of *groupNode) {
			t.Helper()
			line := "Alarm " + name + "\" member=" + of.addr()
			raised = append(raised, line)
			for i, n := range nodes {
				process.Await(t, line, func() bool { return strings.Contains(alarms(n), name) && strings.Contains(logs[i].String(), line) })
			}
		}
		reserve(full, free/4*3) // so that the LOWDISK threshold is 1.5 times the free space
		awaitAlarm("LOWDISK", full)
		if got := full.do(t, "SET k 1").String(); got != "OK" {
			t.Errorf("before the reserve is touched SET = %s", got)
		}
		reserve(full, 2*free)
		awaitAlarm("FULLDISK", full)
		for _, n := range nodes {
			process.Await(t, "the end of the early alarm", func() bool { return !strings.Contains(alarms(n), "LOWDISK") })
		}
		if got := full.do(t, "SET k 1").String(); !strings.Contains(got, "NOSPACE") {
			t.Errorf("with a full disk SET = %s", got)
		}
		if got := nodes[0].do(t, "SET k 1").String(); got != "OK" {
			t.Errorf("another member has room, and SET = %s", got)
		}
		reserve(nodes[1], 2*free)
		awaitAlarm("FULLDISK", nodes[1])
		process.Await(t, "a refusal by all", func() bool {
			return strings.Contains(nodes[0].do(t, "SET k 1").String(), "NOSPACE the members whose disks have room are no quorum")
		})
		if got := nodes[0].do(t, "DEL k").String(); got != "(integer) 1" {
			t.Errorf("with two full disks DEL = %s", got)
		}
		reserve(nodes[1], 0)
		reserve(full, 0)
		process.Await(t, "room", func() bool { return nodes[0].do(t, "SET k 1").String() == "OK" })
		process.Await(t, "an end", func() bool { return alarms(nodes[0])+alarms(nodes[1])+alarms(full) == "[][][]" })
		for i := range logs {
			for _, once := range raised {
				if got := strings.Count(logs[i].String(), once); got != 1 {
					t.Errorf("the log of node %d has %q %d times:\n%s", i, once, got, logs[i].String())
				}
			}
		}
	})
}

// TestLostMember: a lost member raises an alarm on the others, which is logged once and clears when
// the member returns.
func TestLostMember(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		nodes, _ := formGroup(t, 0, 0, 0)
		var log talk.Log
		nodes[0].Close()
		nodes[0].log = &log
		nodes[0].open(t)
		lost := nodes[2]
		lost.Close()
		process.Await(t, "an alarm", func() bool {
			return strings.Contains(nodes[0].do(t, "RAFT ALARM LIST").String(), "LOST") && strings.Contains(log.String(), "Alarm LOST")
		})
		if got := len(nodes[0].group.Alarms()); got != 1 {
			t.Errorf("%d alarms, want 1: %v", got, nodes[0].group.Alarms())
		}
		lost.open(t)
		process.Await(t, "its end", func() bool { return strings.Contains(log.String(), "The alarm LOST has ended") })
		said := log.String()
		if strings.Count(said, "Alarm LOST\" member="+lost.addr()) != 1 {
			t.Errorf("the log does not name the lost member once:\n%s", said)
		}
		if n := strings.Count(said, "component=raft/transport"); n > 0 {
			t.Errorf("Raft's transport complains %d times:\n%s", n, said)
		}
	})
}
