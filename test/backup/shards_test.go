package backup

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/test/process"
)

// TestShardsToTheSameSecond restores a cluster whose slots have moved since its base backups.
func TestShardsToTheSameSecond(t *testing.T) {
	if !*shards {
		t.Skip("it takes long; `make s3` runs it")
	}
	folder := t.TempDir()
	args := []string{"--backup-url", folder, "--backup-interval", "50ms"}
	one, two := start(t, "", args...), start(t, "", args...)
	one.ask("SET a 1", "SET b 2", "RPUSH {b}list x y") // a has the slot 15495, and b has 3300
	one.awaitBackup()
	two.awaitBackup()
	one.ask("RAFT SHARD ADD "+two.Addr, "RAFT SHARD MOVE 0-8191 "+two.Addr)
	must(t, process.Until(startMax, one.checkShardsRest))
	one.ask("INCR a", "INCR b")
	one.nextSecond()
	second := one.nextSecond()
	one.ask("FLUSHALL")
	for _, n := range []*node{one, two} {
		n.awaitBackup()
		n.Kill()
	}
	if out := run(t, "check", folder); !strings.Contains(out, `with slots "0-8191"`) || !strings.Contains(out, `with slots "8192-16383"`) {
		t.Errorf("check shows %s", out)
	}
	var restored []*node
	for group := range strings.FieldsSeq(names(t, folder)) {
		restored = append(restored, restoreFrom(t, folder, "--group", group, "--to-time", second))
	}
	for i, n := range restored {
		n.eventually("RAFT SHARD REJOIN "+restored[1-i].Addr, "OK")
	}
	for _, n := range restored {
		n.eventually("GET a", `"2"`)
		n.eventually("GET b", `"3"`)
		n.want("LLEN {b}list", "(integer) 2")
		n.want("DBSIZE", "(integer) 3")
	}
}

// A change of the users reaches the slot table of the second shard, but moves no slot.
func TestShardToARevisionNextToNewUsers(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	one, two := start(t, ""), start(t, "", "--backup-url", folder, "--backup-interval", "50ms")
	one.ask("RAFT SHARD ADD "+two.Addr, "RAFT SHARD MOVE 3300 "+two.Addr) // the slot of b
	must(t, process.Until(startMax, one.checkShardsRest))
	two.ask("SET b 1")
	two.awaitBackup()
	two.ask("CONFIG SET backup-interval 1h", "INCR b", "INCR b")
	revision := two.field("REVISION INFO", "current")
	one.ask("ACL SETUSER new on")
	two.eventually("ACL DRYRUN new PING", `"This user has no permissions to run the 'ping' command"`)
	two.ask("INCR b", "CONFIG SET backup-interval 50ms")
	two.awaitBackup()
	out := run(t, "restore", "--from", folder, "--dir", t.TempDir(), "--to-revision", revision)
	if word(out, "Restored revision") != revision {
		t.Errorf("restore of revision %s: %s", revision, out)
	}
}

// checkShardsRest returns an error unless there are two shards, and no slots move.
func (n *node) checkShardsRest() error {
	if list := n.ask("RAFT SHARD LIST"); strings.Count(list, `"ok"`) != 2 {
		return errors.New(list)
	}
	return nil
}

// TestShardsWhileSlotsMove restores each second of a time in which slots moved to and fro under
// writes. Every key has a value of that time, or its slot is reported as lost.
func TestShardsWhileSlotsMove(t *testing.T) {
	if !*shards {
		t.Skip("it takes long; `make s3` runs it")
	}
	const keys, seconds = 32, 8
	folder := t.TempDir()
	args := []string{"--backup-url", folder, "--backup-interval", "300ms"}
	nodes := []*node{start(t, "", args...), start(t, "", args...)}
	one := nodes[0]
	rounds := map[int64]int{} // how often all keys had been written when the first round of a second began
	for i := range keys {
		one.ask(fmt.Sprintf("SET k%d 0", i))
	}
	one.ask("RAFT SHARD ADD " + nodes[1].Addr)
	for _, n := range nodes {
		n.awaitBackup()
	}
	first, moves := int64(number(one.nextSecond()))+2, 0
	for round := 0; time.Now().Unix() < first+seconds+2; round++ {
		if _, seen := rounds[time.Now().Unix()]; !seen {
			rounds[time.Now().Unix()] = round
		}
		if one.checkShardsRest() == nil {
			moves++
			one.ask("RAFT SHARD MOVE 0-8191 " + nodes[moves%2].Addr)
		}
		for i := range keys {
			one.eventually(fmt.Sprintf("SET k%d %d", i, round+1), "OK")
		}
	}
	for _, n := range nodes {
		n.awaitBackup()
	}
	for _, n := range nodes {
		n.Kill()
	}
	t.Log(moves, "moves;", run(t, "check", folder))
	for second := first; second < first+seconds; second++ {
		restored, earliest := restoreShards(t, folder, second)
		low, high := 0, slices.Max(slices.Collect(maps.Values(rounds)))+1
		for s, round := range rounds {
			if s < earliest {
				low = max(low, round)
			} else if s > second {
				high = min(high, round)
			}
		}
		lost := 0
		for i := range keys {
			key := fmt.Sprint("k", i)
			must(t, process.Until(startMax, func() error {
				r, err := restored[0].send("GET " + key)
				if err != nil && isLost(t, restored[0], key) {
					lost++
					return nil
				}
				if value, bad := strconv.Atoi(r.Text); err == nil && (bad != nil || value < low || value > high) {
					t.Errorf("second %d: %s is %s, want %d to %d\n%s", second, key, r, low, high, restored[0].ask("RAFT SHARD LIST"))
				}
				return err
			}))
		}
		t.Logf("second %d: reached %d, %d keys are in lost slots", second-first, earliest-first, lost)
		for _, n := range restored {
			n.Kill()
		}
	}
}

// restoreShards restores two shards and lets them rejoin. It returns the earlier of the seconds
// that they have reached.
func restoreShards(t *testing.T, folder string, second int64) (restored []*node, earliest int64) {
	earliest = second
	for group := range strings.FieldsSeq(names(t, folder)) {
		dir := filepath.Join(t.TempDir(), "restored")
		out := run(t, "restore", "--from", folder, "--dir", dir, "--group", group, "--to-time", fmt.Sprint(second))
		reached, err := time.Parse(time.RFC3339, word(out, "as of"))
		must(t, err)
		restored, earliest = append(restored, start(t, dir)), min(earliest, reached.Unix())
	}
	for i, n := range restored {
		n.eventually("RAFT SHARD REJOIN "+restored[1-i].Addr, "OK")
	}
	return restored, earliest
}

// isLost reports whether RAFT SHARD LIST shows the slot of a key as lost.
func isLost(t *testing.T, n *node, key string) bool {
	for _, shard := range n.do("RAFT", "SHARD", "LIST").Elems {
		if text := shard.Fields()["lost"]; text != "" {
			var lost slot.Set
			if must(t, lost.UnmarshalText([]byte(text))); lost.HasKey([]byte(key)) {
				return true
			}
		}
	}
	return false
}
