package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// lead makes a node the leader.
func (r *rig) lead(n *Node) {
	r.t.Helper()
	process.Await(r.t, n.Name+" leads", func() bool {
		leader, _ := r.Leader()
		if leader != n {
			_, _ = n.Do("RAFT", "TRANSFER", n.Addr())
		}
		return leader == n
	})
}

// cutPower stops some nodes at once, while they defer their syncs.
func (r *rig) cutPower(nodes ...*Node) {
	r.t.Helper()
	var tails []logPosition
	for _, n := range nodes {
		tails = append(tails, r.deferringPosition(n))
	}
	for _, n := range nodes {
		n.Kill()
	}
	for _, tail := range tails {
		r.loseTail(tail)
	}
}

// expectKeys checks the first reply that each node gives, in database 0.
func (r *rig) expectKeys(want string, keys ...string) {
	r.t.Helper()
	for _, n := range r.Nodes {
		process.Eventually(r.t, func() error {
			reply, err := n.Do(append([]string{"MGET"}, keys...)...)
			var found []string
			for i, value := range reply.Elems {
				if value.Text != "" {
					found = append(found, keys[i])
				}
			}
			if got := strings.Join(found, " "); err == nil && got != want {
				r.t.Fatalf("%s has the keys %q, want %q", n.Name, got, want)
			}
			return err
		})
	}
}

// TestPowerLossDropsOnlyWhatWasAndIsEvictable edits the file of a single member during the outage.
func TestPowerLossDropsOnlyWhatWasAndIsEvictable(t *testing.T) {
	t.Parallel()
	const all, volatile = "maxmemory 64mb\nmaxmemory-policy allkeys-lru\n", "maxmemory 64mb\nmaxmemory-policy volatile-lru\n"
	for name, test := range map[string]struct{ before, after, remaining string }{
		"no limit":            {"maxmemory-policy allkeys-lru\n", "maxmemory-policy allkeys-lru\n", "page job"},
		"an edit protects":    {all, volatile, "job"},
		"an edit evicts more": {volatile, all, "job"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				r := newRig(t, "--durability", "replicated", "--election-timeout", "1000", "--resume-after-power-loss", "yes")
				var file string
				for i := range 3 {
					n := r.add()
					file = filepath.Join(t.TempDir(), "redoubt.conf")
					r.must(os.WriteFile(file, []byte(test.before), 0o600))
					if n.Args = []string{"--include", file}; i > 0 {
						n.Args = append(n.Args, "--join", r.Nodes[0].Addr())
					}
					n.MustStart(t)
				}
				r.must(r.AwaitVoters(3))
				r.dial(r.Nodes[0]).Match("SET page v EX 1000", "OK", "SET job v", "OK", "WAITAOF 1 2 0", "<1 2>")
				r.cutPower(r.Nodes...)
				r.must(os.WriteFile(file, []byte(test.after), 0o600))
				r.launchAll()
				r.expectKeys(test.remaining, "page", "job")
			})
		})
	}
}

// TestEditThatTheLogLacksProtectsKeys edits a single voter of a group that does not apply the edit
// before it drops keys.
func TestEditThatTheLogLacksProtectsKeys(t *testing.T) {
	t.Parallel()
	const page, job = "{b}page", "{b}job"
	for name, prepare := range map[string]func(r *rig){
		"a shard that is not the first": func(r *rig) {
			first := form(r.t, 1, cacheVoterArgs()...)
			first.expect(first.Nodes[0], "OK", "RAFT", "SHARD", "ADD", r.Nodes[0].Addr())
			r.moveTo(r.Nodes[0], "3300")
			r.moveTo(r.Nodes[0], "5258") // of the key probe
		},
		"a resume under a new ID": func(r *rig) { r.startLocal() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := formCacheVoters(t, "--election-timeout", "1000")
			voters := r.Nodes[:3]
			prepare(r)
			r.dial(voters[0]).Match("SET "+page+" v EX 1000", "OK", "SET "+job+" v", "OK", "WAITAOF 1 2 0", "<1 [23]>")
			r.cutPower(voters...)
			r.must(voters[0].Launch())
			r.must(voters[1].Launch())
			r.must(voters[2].Launch("--maxmemory-policy", "volatile-lru"))
			r.untilContains(voters[0], "OK", "SET", "probe", "1")
			r.expectKeys(job, page, job)
		})
	}
}

// TestSurvivingLeaderKeepsAllKeys: with a local member the group resumes under a new ID, and
// otherwise Raft elects a leader.
func TestSurvivingLeaderKeepsAllKeys(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ hasLocal, restarts bool }{
		"only voters":          {},
		"with a local member":  {hasLocal: true},
		"after its clean stop": {restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := formCacheVoters(t, "--election-timeout", "1000")
			leader, followers := r.Nodes[0], r.Nodes[1:3]
			if test.hasLocal {
				r.startLocal()
			}
			r.lead(leader)
			r.expect(leader, "OK", "SET", "session", "v")
			r.cutPower(followers...)
			if test.restarts {
				r.must(leader.Stop(startMax))
				r.must(leader.Launch())
			}
			for _, n := range followers {
				r.must(n.Launch())
			}
			r.untilContains(followers[0], "OK", "SET", "probe", "1")
			r.expectKeys("session", "session")
		})
	}
}
