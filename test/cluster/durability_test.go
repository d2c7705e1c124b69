package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// logPosition is the end of a node's Raft log at a moment when it deferred its syncs.
type logPosition struct {
	segment string
	size    int64
}

// deferringPosition writes until the last record of n's log says that later ones may be unsynced.
func (r *rig) deferringPosition(n *Node) (p logPosition) {
	r.t.Helper()
	process.Await(r.t, n.Name+" defers its syncs", func() bool {
		r.expect(n, "OK", "SET", "probe", "1")
		segments, err := filepath.Glob(filepath.Join(n.Dir, "raft", "*", "*", "log", "*.raftlog"))
		r.must(err)
		p = logPosition{segment: segments[len(segments)-1], size: 64}
		data, err := os.ReadFile(p.segment)
		r.must(err)
		deferring := false
		for rest := data[p.size:]; len(rest) >= 32; rest = data[p.size:] { // see package raftlog
			size := (32 + int64(binary.LittleEndian.Uint32(rest[16:])) + 4 + 31) &^ 31
			if size > int64(len(rest)) {
				break
			}
			p.size, deferring = p.size+size, rest[27]&0x80 != 0
		}
		return deferring
	})
	return p
}

// loseTail leaves the log of a killed node as a crash of its machine would, had it synced nothing
// after p.
func (r *rig) loseTail(p logPosition) {
	r.t.Helper()
	r.must(os.Truncate(p.segment, p.size))
	r.must(os.Truncate(filepath.Join(filepath.Dir(p.segment), "extent"), 0)) // it knows that more was synced
	marker := filepath.Join(filepath.Dir(p.segment), "deferred-syncs")
	text, err := os.ReadFile(marker)
	r.must(err)
	r.must(os.WriteFile(marker, regexp.MustCompile(`cache ".*"`).ReplaceAll(text, []byte(`cache "an earlier boot"`)), 0o600))
}

func (r *rig) launchAll() {
	r.t.Helper()
	for _, n := range r.Nodes {
		r.must(n.Launch())
	}
}

func (r *rig) expectEverywhere(want string, args ...string) {
	r.t.Helper()
	for _, n := range r.Nodes {
		r.must(n.Srv.WaitReady(startMax))
		r.expect(n, want, args...)
	}
	r.must(r.SameState())
}

func newReplicatedGroup(t *testing.T) *rig {
	t.Parallel()
	r := newRig(t, "--durability", "replicated", "--election-timeout", "1000")
	r.must(r.Form(3))
	return r
}

// TestOneMemberLosesItsTail: whichever member loses acknowledged writes gets them back.
func TestOneMemberLosesItsTail(t *testing.T) {
	r := newReplicatedGroup(t)
	for i, n := range r.Nodes {
		r.must(process.Until(startMax, func() error { _, err := n.Do("RAFT", "TRANSFER", r.Nodes[0].Addr()); return err }))
		p := r.deferringPosition(n)
		for j := range 20 {
			r.expect(n, fmt.Sprint("(integer) ", 20*i+j+1), "INCR", "counter")
		}
		n.Kill()
		r.loseTail(p)
		r.must(n.Start())
		r.expectEverywhere(fmt.Sprintf(`"%d"`, 20*i+20), "GET", "counter")
		r.untilContains(n, "recovering_from_power_loss:0", "INFO", "persistence")
	}
	r.expect(r.Nodes[0], "[(integer) 1 (integer) 1]", "WAITAOF", "1", "1", "0")
}

// TestCrashedMemberHelpsLater: a member that has been down for a while since its crash can help to
// replace a leader that is lost afterwards.
func TestCrashedMemberHelpsLater(t *testing.T) {
	r := newReplicatedGroup(t)
	r.must(process.Until(startMax, func() error { _, err := r.Nodes[0].Do("RAFT", "TRANSFER", r.Nodes[0].Addr()); return err }))
	crashed := r.Nodes[2]
	p := r.deferringPosition(crashed)
	r.expect(crashed, "OK", "SET", "k", "acknowledged")
	term := r.raftField(crashed, "term")
	crashed.Kill()
	r.loseTail(p)
	process.Await(t, "a new term", func() bool { return r.raftField(r.Nodes[0], "term") != term })
	r.expect(r.Nodes[0], "(integer) 13", "APPEND", "k", "!")
	leader, err := r.Leader()
	r.must(err)
	leader.Kill()
	r.must(crashed.Start())
	r.expect(crashed, `"acknowledged!"`, "GET", "k")
}

// TestAllMembersLoseTheirTails: killed processes lose nothing. After a crash of all machines the
// group stops, and resumes on request with the most complete log.
func TestAllMembersLoseTheirTails(t *testing.T) {
	r := newReplicatedGroup(t)
	killAll := func() {
		for _, n := range r.Nodes {
			n.Kill()
		}
	}
	r.deferringPosition(r.Nodes[0])
	r.expect(r.Nodes[0], "OK", "SET", "k", "first")
	killAll()
	r.launchAll()
	r.expectEverywhere(`"first"`, "GET", "k")

	tails := []logPosition{r.deferringPosition(r.Nodes[0]), r.deferringPosition(r.Nodes[1])}
	r.expect(r.Nodes[2], "OK", "SET", "k", "on one disk")
	tails = append(tails, r.deferringPosition(r.Nodes[2]))
	r.expect(r.Nodes[2], "OK", "SET", "k", "on no disk")
	killAll()
	for _, p := range tails {
		r.loseTail(p)
	}
	r.must(r.Nodes[0].Launch()) // alone, it cannot know that the others have lost writes too
	r.untilStatus(r.Nodes[0], "ALARM RECOVERING", "may have lost its last writes")
	r.untilContains(r.Nodes[0], "recovering_from_power_loss:1", "INFO", "persistence")
	r.must(errors.Join(r.Nodes[1].Launch(), r.Nodes[2].Launch()))
	for _, n := range r.Nodes {
		r.untilContains(n, "stopped_by_power_loss:1", "INFO", "persistence")
		r.refused(n, "LOADING", "GET", "k")
	}
	r.untilStatus(r.Nodes[0], "The group has stopped", "resume-after-power-loss yes")
	for _, n := range r.Nodes {
		r.expect(n, "OK", "CONFIG", "SET", "resume-after-power-loss", "yes")
	}
	r.expectEverywhere(`"on one disk"`, "GET", "k")
	r.untilStatus(r.Nodes[0], "No alarm is raised")
}

// TestCacheDropsItsKeysAfterPowerLoss: a value whose DEL was lost does not return. If too few
// members have crashed for that, or on a single node, the keys stay.
func TestCacheDropsItsKeysAfterPowerLoss(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		voters, crashed int
		evictable       int64 // keys that remain
	}{{1, 1, 1}, {3, 3, 0}, {3, 2, 0}, {3, 1, 1}} {
		t.Run(fmt.Sprint(test.crashed, " of ", test.voters), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				r := form(t, test.voters, "--durability", "replicated", "--election-timeout", "1000", "--resume-after-power-loss", "yes",
					"--maxmemory", "64mb", "--maxmemory-policy", "volatile-lru")
				crashed := r.Nodes[test.voters-test.crashed:]
				r.lead(crashed[0])
				r.dial(r.Nodes[0]).Match("SET cached v EX 1000", "OK", "SET protected v", "OK")
				var tails []logPosition
				for _, n := range crashed {
					r.expect(n, `"v"`, "GET", "protected")
					tails = append(tails, r.deferringPosition(n))
				}
				for _, n := range crashed {
					n.Kill()
				}
				for i, n := range crashed {
					r.loseTail(tails[i])
					r.must(n.Launch())
				}
				for _, n := range r.Nodes {
					process.Await(t, n.Name+" serves", func() bool {
						reply, err := n.Do("EXISTS", "cached", "protected")
						if err == nil && reply.Int != test.evictable+1 {
							t.Fatalf("%s has %d keys, want %d", n.Name, reply.Int, test.evictable+1)
						}
						return err == nil
					})
				}
				r.untilContains(crashed[0], "OK", "SET", "cached", "new", "EX", "1000")
				crashed[0].Kill()
				r.must(crashed[0].Start())
				r.untilContains(crashed[0], "new", "GET", "cached")
			})
		})
	}
}
