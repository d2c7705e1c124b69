package differential

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// alertFields are those of INFO whose values alerts compare with constants.
var alertFields = []string{"role", "connected_slaves", "master_link_status", "master_sync_in_progress", "loading", "rdb_last_bgsave_status"}

// TestInfoInBadStates puts Redis and Redoubt into the same trouble. Redoubt must then show each
// field that Redis shows, unless the manual lists it as absent, and the same alertFields.
func TestInfoInBadStates(t *testing.T) {
	need.Program(t, "redis-server")
	redis := func(t *testing.T, more ...string) *process.Server {
		return process.MustServe(t, "redis-server --port {port} --dir {dir} --save '' --repl-diskless-sync-delay 0", more...)
	}
	replicaOf := func(t *testing.T, master, replica *process.Server) *process.Server {
		talk.Dial(t, replica.Addr).Want(fmt.Sprint("REPLICAOF 127.0.0.1 ", master.Port), "OK")
		awaitInfo(t, replica, "master_link_status", "up")
		return replica
	}
	program := process.MustResolve(t, "redoubt")
	withLearner := func(t *testing.T) (voter, learner *process.Server) {
		voter = process.MustServe(t, program)
		learner = process.MustServe(t, program, "--join", voter.Addr, "--join-as", "learner")
		awaitInfo(t, voter, "connected_slaves", "1")
		return voter, learner
	}
	t.Run("a dead replica", func(t *testing.T) {
		t.Parallel()
		master := redis(t)
		replicaOf(t, master, redis(t)).Kill()
		voter, learner := withLearner(t)
		learner.Kill()
		compareInfo(t, master, voter, "connected_slaves", "0")
		talk.Dial(t, voter.Addr).Match("ROLE", "<master 0 <>>")
	})
	t.Run("a dead master", func(t *testing.T) {
		t.Parallel()
		master := redis(t)
		replica, replicaGroup := replicaOf(t, master, redis(t)), replicaOf(t, master, process.MustServe(t, program))
		voter, learner := withLearner(t)
		master.Kill()
		voter.Kill()
		for _, ours := range []*process.Server{replicaGroup, learner} {
			compareInfo(t, replica, ours, "master_link_status", "down")
			c := talk.Dial(t, ours.Addr)
			process.Await(t, "the time without a link grows", func() bool {
				return c.Field("replication", "master_link_down_since_seconds") >= 2
			})
		}
	})
	t.Run("loading", func(t *testing.T) {
		t.Parallel()
		saved := redis(t)
		c := wire.MustDial(t, saved.Addr)
		c.MustDo(t, "EVAL", "for i = 1, 20000 do redis.call('SET', i, i) end", "0")
		c.MustDo(t, "SAVE")
		theirs := relaunch(t, saved, process.Redis, "--appendonly", "no", "--key-load-delay", "5000",
			"--loading-process-events-interval-bytes", "1024")
		first := process.MustServe(t, program)
		second, members := process.MustServe(t, program, "--join", first.Addr), talk.Dial(t, first.Addr)
		process.Await(t, "both vote", func() bool { return strings.Count(members.Run("RAFT MEMBERS"), `"voter"`) == 2 })
		second.Kill()
		ours := relaunch(t, first, program) // it waits for the other voter, so it has no role yet
		compareInfo(t, theirs, ours, "loading", "1", "role", "master_link_status", "master_sync_in_progress")
	})
	t.Run("a failed save", func(t *testing.T) {
		t.Parallel()
		theirs, ours := redis(t), process.MustServe(t, program)
		for _, s := range []*process.Server{theirs, ours} {
			if err := os.MkdirAll(filepath.Join(s.Dir, "dump.rdb", "in the way"), 0o700); err != nil {
				t.Fatal(err)
			}
			talk.Dial(t, s.Addr).Contains("BGSAVE", "started")
		}
		compareInfo(t, theirs, ours, "rdb_last_bgsave_status", "err")
	})
}

// relaunch kills a server, and starts another on its data without waiting until that is ready.
func relaunch(t *testing.T, old *process.Server, command string, more ...string) *process.Server {
	t.Helper()
	old.Kill()
	s, err := process.Launch(command, old.Port, old.Dir, more...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

// awaitInfo returns the fields of two sections, as soon as one of them has a value.
func awaitInfo(t *testing.T, s *process.Server, name, value string) (fields map[string]string) {
	t.Helper()
	process.Eventually(t, func() error {
		conn, err := net.Dial("tcp", s.Addr)
		if err != nil {
			return err
		}
		defer conn.Close()
		r, err := wire.New(conn).Do("INFO", "replication", "persistence")
		fields = map[string]string{}
		for line := range strings.Lines(r.Text) {
			if field, text, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
				fields[field] = text
			}
		}
		if fields[name] != value {
			return errors.Join(err, fmt.Errorf("%s is not %s:\n%s", name, value, r.Text))
		}
		return nil
	})
	return fields
}

// compareInfo waits until a field has a value at both servers, and compares the others.
func compareInfo(t *testing.T, theirs, ours *process.Server, name, value string, mayDiffer ...string) {
	t.Helper()
	want, got := awaitInfo(t, theirs, name, value), awaitInfo(t, ours, name, value)
	manual, err := os.ReadFile("../../docs/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(manual), "| Absent |")
	table, _, _ = strings.Cut(table, "\n\n")
	absent := regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(table, -1)
	for _, field := range slices.Sorted(maps.Keys(want)) {
		_, isShown := got[field]
		isListed := slices.ContainsFunc(absent, func(pattern []string) bool {
			matches, _ := path.Match(pattern[1], field) // an invalid pattern matches nothing
			return matches
		})
		if !isShown && !isListed {
			t.Errorf("INFO lacks %s, which is %s in Redis", field, want[field])
		}
	}
	for _, field := range append([]string{"slave0"}, alertFields...) {
		if got[field] != want[field] && !slices.Contains(mayDiffer, field) {
			t.Errorf("%s = %q, want %q", field, got[field], want[field])
		}
	}
}

// TestCallsOfNodesAreNoCommands forms two shards, one of them of two members. Meanwhile the only
// client sends commands whose names it knows.
func TestCallsOfNodesAreNoCommands(t *testing.T) {
	program := process.MustResolve(t, "redoubt")
	program += " --requirepass secret --masterauth secret"
	first := process.MustServe(t, program)
	nodes := []*process.Server{first, process.MustServe(t, program, "--join", first.Addr), process.MustServe(t, program)}
	var clients []*talk.Client
	for _, n := range nodes {
		c := talk.Dial(t, n.Addr)
		c.Want("AUTH secret", "OK")
		clients = append(clients, c)
	}
	clients[0].Want("RAFT SHARD ADD "+nodes[2].Addr, "OK")
	for _, c := range clients {
		if stats := c.Run("INFO commandstats"); strings.Contains(stats, "hello") || regexp.MustCompile(`_calls=[1-9]`).MatchString(stats) {
			t.Errorf("calls of nodes are counted:\n%s", stats)
		}
		if n := c.Field("stats", "acl_access_denied_auth"); n != 0 {
			t.Errorf("%d logins have failed", n)
		}
		c.Want("CONFIG RESETSTAT", "OK")
	}
	for _, c := range clients {
		polls := int64(0)
		process.Await(t, "other nodes call", func() bool {
			polls++
			return c.Field("stats", "total_writes_processed") > polls+2
		})
		if got, want := c.Field("stats", "total_commands_processed"), polls+1; got != want {
			t.Errorf("%d commands are counted, want %d:\n%s", got, want, c.Run("INFO commandstats"))
		}
	}
}
