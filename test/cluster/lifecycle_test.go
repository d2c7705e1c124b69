package cluster

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

func (r *rig) loseDisks(nodes ...*Node) {
	r.t.Helper()
	for _, n := range nodes {
		n.Kill()
		r.must(errors.Join(os.RemoveAll(n.Dir), os.Mkdir(n.Dir, 0o700)))
	}
}

func TestSurvivorResumesOnlyWithTheDirective(t *testing.T) {
	t.Parallel()
	r := form(t, 3, "--maxmemory", "64mb", "--maxmemory-policy", "volatile-lru").makeRepairable()
	survivor, lost := r.Nodes[0], r.Nodes[1:]
	r.dial(survivor).Match("SET cached v EX 1000", "OK", "ACL SETUSER app on >pw", "OK", "CONFIG SET hash-max-listpack-entries 7", "OK")
	survivor.Kill()
	r.loseDisks(lost...)
	r.must(survivor.Launch())
	for _, n := range lost {
		r.must(n.Launch("--join", survivor.Addr(), "--resume-after-data-loss", "yes"))
	}
	reason := survivor.Addr() + " lacks resume-after-data-loss"
	for _, n := range r.Nodes[:2] {
		process.Await(t, n.Name+" gives the reason in LOADING, its log and redoubt status", func() bool {
			if reply, _ := n.Do("GET", "k"); !strings.Contains(reply.Text, reason) || !strings.Contains(n.Srv.Tail(), reason) {
				return false
			}
			status, _ := exec.Command(r.Binary, "status", "--from", n.Addr()).CombinedOutput()
			return strings.Contains(string(status), reason)
		})
	}

	r.expect(survivor, "OK", "CONFIG", "SET", "resume-after-data-loss", "yes")
	r.must(lost[0].Srv.WaitReady(r.Timeout))
	r.must(r.AwaitVoters(3))
	r.awaitAlarmText(lost[0], "keys that may be evicted were dropped", true)
	r.dial(lost[0]).Match("GET k", "v", "GET cached", "nil", "ACL USERS", "<app default>",
		"CONFIG GET hash-max-listpack-entries", "<hash-max-listpack-entries 7>", "REVISION", `\d{10}`, "AT 2 GET k", "COMPACTED.*",
		"RAFT ALARM DISARM DATALOSS", "1")
	r.dial(survivor).Match("CONFIG GET auto-repair", "<auto-repair no>")
	r.must(r.SameState())
}

func TestResumeChangesNoSettingAndNoUser(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "redoubt.conf")
	write := func(lines string) error {
		return os.WriteFile(file, []byte("maxmemory 64mb\nmaxmemory-policy allkeys-lru\n"+lines), 0o600)
	}
	if err := write("user old on >pw\n"); err != nil {
		t.Fatal(err)
	}
	r := form(t, 2, "--include", file, "--resume-after-data-loss", "yes")
	survivor, lost := r.Nodes[0], r.Nodes[1]
	r.dial(survivor).Match("CONFIG SET maxmemory-policy volatile-lru maxclients 77", "OK", "RPUSH jobs a", "1",
		"SET cached v EX 1000", "OK")
	settings := func() string {
		reply, err := survivor.Do("CONFIG", "GET", "*")
		r.must(err)
		return reply.String()
	}
	before := settings()
	r.must(write("user edited on >other\nhash-max-listpack-entries 7\ntimeout 500\n"))
	r.loseDisks(lost)
	r.must(errors.Join(lost.Start("--join", survivor.Addr()), r.AwaitVoters(2)))
	r.dial(lost).Match("LLEN jobs", "1", "GET cached", "v", "ACL USERS", "<default old>")
	if after := settings(); after != before {
		t.Errorf("the settings were\n%s\nand are\n%s", before, after)
	}
	survivor.Kill()
	r.must(survivor.Start())
	r.dial(survivor).Match("ACL USERS", "<default edited>", "CONFIG GET hash-max-listpack-entries", "<hash-max-listpack-entries 7>")
}

func TestResumedReplicaGroupKeepsItsSource(t *testing.T) {
	t.Parallel()
	source, r := form(t, 1).Nodes[0], form(t, 2, "--resume-after-data-loss", "yes")
	survivor, lost := r.Nodes[0], r.Nodes[1]
	r.expect(source, "OK", "SET", "k", "before")
	r.expect(survivor, "OK", "REPLICAOF", source.Host, strconv.Itoa(source.Port))
	r.untilContains(survivor, "before", "GET", "k")
	r.loseDisks(lost)
	r.expect(source, "OK", "SET", "k", "after")
	r.must(lost.Start("--join", survivor.Addr()))
	r.untilContains(lost, "after", "GET", "k")
	r.refused(lost, "READONLY", "SET", "k", "own")
}

// The copy has no masterauth, so it learns what it is only when it runs with the members' key.
func TestCopyOfARunningMemberIsRefused(t *testing.T) {
	t.Parallel()
	r := formRepairable(t, 3)
	original, staging := r.Nodes[1], r.add()
	c := wire.MustDial(t, original.Addr())
	c.MustDo(t, "CONFIG", "SET", "requirepass", "secret")
	c.MustDo(t, "RAFT", "SNAPSHOT")
	original.Pause()
	r.must(os.CopyFS(staging.Dir, os.DirFS(original.Dir)))
	original.Resume()
	expectRefusal := func() {
		t.Helper()
		if err := staging.Start(); err == nil || !strings.Contains(err.Error(), "is a copy of") {
			t.Fatalf("the copy starts with %v", err)
		}
	}
	expectRefusal()
	c.MustDo(t, "SET", "k", "production")
	original.Kill()
	expectRefusal()
	r.must(r.tool("recover", "--dir", staging.Dir))
	r.must(staging.Start())
}

func TestEmptyFounderReturnsToItsGroup(t *testing.T) {
	t.Parallel()
	r := form(t, 3, "--resume-after-data-loss", "yes").makeRepairable()
	founder, other := r.Nodes[0], r.Nodes[1]
	id := r.nodeID(founder)
	r.loseDisks(founder)
	r.must(founder.Launch())
	process.Await(t, "the founder has the data", func() bool { reply, _ := founder.Do("GET", "k"); return reply.Text == "v" })
	for _, line := range []string{`removed from the group" member=` + id, `joined the group" member=` + r.nodeID(founder)} {
		process.Await(t, "another member logs "+line, func() bool { return strings.Contains(other.Srv.Tail(), line) })
	}
}
