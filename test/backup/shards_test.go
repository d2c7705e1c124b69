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
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestShardsToTheSameSecond restores an encrypted cluster whose slots have moved since its base
// backups, with one command.
func TestShardsToTheSameSecond(t *testing.T) {
	t.Parallel()
	url := t.TempDir()
	if *plainAddress != "" {
		url = "s3://backups/shards?endpoint=http://" + *plainAddress
	}
	recipient, key := newKey(t)
	args := []string{"--backup-url", url, "--backup-interval", "50ms", "--backup-recipients", recipient}
	nodes := []*node{start(t, "", args...), start(t, "", args...), start(t, "", args...)}
	one := nodes[0]
	one.ask("SET a 1", "SET b 2", "RPUSH {c}list x y") // the slots are 15495, 3300 and 7365
	for _, n := range nodes {
		n.awaitBackup()
	}
	for i, slots := range []string{"3000-3999", "7000-7999"} {
		one.ask("RAFT SHARD ADD "+nodes[i+1].Addr, "RAFT SHARD MOVE "+slots+" "+nodes[i+1].Addr)
		must(t, process.Until(startMax, func() error { return one.checkShardsRest(i + 2) }))
	}
	one.ask("INCR a", "INCR b")
	one.nextSecond()
	second := one.nextSecond()
	one.nextSecond() // the clocks of the shards may differ a little
	one.ask("FLUSHALL")
	for _, n := range nodes {
		n.awaitBackup()
	}
	for _, n := range nodes {
		n.Kill()
	}
	if out := run(t, "check", url); !strings.Contains(out, `with slots "3000-3999", encrypted`) {
		t.Errorf("check shows %s", out)
	}
	folder := t.TempDir()
	restore := []string{"restore", "--from", url, "--dir", folder, "--to-time", second}
	refused(t, "the backup is encrypted", append(restore, "--all")...)
	refused(t, "has 3 shards", append(restore, "--shard", "0/2")...)
	refused(t, "each slot exactly once", append(restore, "--all", "--to-time", "1000000000")...)
	run(t, append(restore, "--all", "--identity-file", key)...)
	for i := range nodes {
		nodes[i] = start(t, filepath.Join(folder, fmt.Sprint("shard-", i)))
	}
	must(t, process.Until(startMax, func() error {
		_, err := tool("add-shards", "--rejoin", "--from", nodes[0].Addr, nodes[1].Addr, nodes[2].Addr)
		return err
	}))
	for _, n := range nodes {
		n.eventually("GET a", `"2"`)
		n.eventually("GET b", `"3"`)
		n.eventually("LLEN {c}list", "(integer) 2")
		n.want("DBSIZE", "(integer) 3")
	}
}

// A change of the users reaches the slot table of the second shard, but moves no slot.
func TestShardToARevisionNextToNewUsers(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	args := []string{"--backup-url", folder, "--backup-interval", "50ms"}
	one, two := start(t, "", args...), start(t, "", args...)
	one.ask("RAFT SHARD ADD "+two.Addr, "RAFT SHARD MOVE 3300 "+two.Addr) // the slot of b
	must(t, process.Until(startMax, func() error { return one.checkShardsRest(2) }))
	two.ask("SET b 1")
	two.awaitBackup()
	two.ask("CONFIG SET backup-interval 1h", "INCR b", "INCR b")
	revision := two.field("REVISION INFO", "current")
	one.ask("ACL SETUSER new on")
	two.eventually("ACL DRYRUN new PING", `"This user has no permissions to run the 'ping' command"`)
	two.ask("INCR b", "CONFIG SET backup-interval 50ms")
	two.awaitBackup()
	out := run(t, "restore", "--from", folder, "--group", two.field("RAFT INFO", "cluster"), "--dir", t.TempDir(),
		"--to-revision", revision)
	if word(out, "Restored revision") != revision {
		t.Errorf("restore of revision %s: %s", revision, out)
	}
}

// checkShardsRest returns an error unless there are that many shards, and no slots move.
func (n *node) checkShardsRest(count int) error {
	if list := n.ask("RAFT SHARD LIST"); strings.Count(list, `"ok"`) != count {
		return errors.New(list)
	}
	return nil
}

// TestShardsWhileSlotsMove restores each second of a time in which slots moved to and fro under
// writes. Every key has a value of that time, or its slot is reported as lost.
func TestShardsWhileSlotsMove(t *testing.T) {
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
		if one.checkShardsRest(2) == nil {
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
