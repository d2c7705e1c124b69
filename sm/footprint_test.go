package sm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

func footprintText(m *Machine, count int, body []byte) string {
	var keys []string
	entry := SealBatch(nil, BatchHeader{Count: count}, body)
	touchPrefix := func(db uint32, prefix []byte) { keys = append(keys, fmt.Sprintf("%d/%s*", db, prefix)) }
	if _, known := m.Footprint(entry, func(key []byte) { keys = append(keys, string(key)) }, touchPrefix); !known {
		return "unknown"
	}
	return strings.Join(keys, " ")
}

func TestFootprint(t *testing.T) {
	m := New(Options{CommandTable: command.NewTable(command.Families()...)})
	for line, want := range map[string]string{
		"set a v EX 1": "a", "MSET a v b v": "a b", "RENAME a b": "a b", "BLPOP a b 0": "a b", "COPY a b DB 2": "a b", "HSET a f v": "a",
		command.EvictKeys + " a 1 b 2": "a b", command.ExpireKeys + " a b": "a b", command.Tick: "",
		"XADD a * f v": "a", "XGROUP CREATE a g 0": "a", "JSON.SET a $ 1": "a", "PFADD a e": "a", "BF.ADD a e": "a", "GEOADD a 0 0 e": "a",
		"LMPOP 2 a b LEFT": "a b", "ZUNIONSTORE a 1 b": "a 1 b", command.ExpireFields + " 9 a": "a", "GET a": "", "DBSIZE": "",
		"PUBLISH a m": "", RelayedCommand + " a m": "", "COMPACT 1": "", command.CompactStep + " 1": "", "SCRIPT LOAD s": "",

		"FLUSHDB": "unknown", "FLUSHALL": "unknown", "SWAPDB 0 1": "unknown", "EVAL s 1 a": "unknown", "FCALL f 1 a": "unknown",
		"SORT a STORE b": "unknown", "DELPREFIX a": "unknown", "LEASE REVOKE 1": "unknown", "SCRIPT FLUSH": "unknown",
		command.RevokeDue + " 1": "unknown", command.Configure + " a b": "unknown", ClockCommand + " 1": "unknown",
		SlotsCommand + " a": "unknown", "NOSUCH a": "unknown", "DEL" + strings.Repeat(" a", footprintArgsMax): "unknown",
	} {
		plain := AppendCommand(nil, 0, words(line))
		multi := AppendMulti(nil, []WatchGuard{{Key: []byte("w")}}, []MultiCommand{{ReadyReply: []byte("+")}, {Args: words(line)}})
		for _, body := range [][]byte{plain, multi, append(AppendAttempt(AppendChain(nil, true), 1, 1), multi...)} {
			if got := footprintText(m, 1, body); got != want {
				t.Errorf("the footprint of %.40q is %q, want %q", body, got, want)
			}
			if got := footprintText(m, 1, body[:len(body)-1]); got != "unknown" {
				t.Errorf("the footprint of %.40q without its last byte is %q, want unknown", body, got)
			}
		}
	}
}

func TestKeysRead(t *testing.T) {
	table := command.NewTable(command.Families()...)
	for line, want := range map[string]string{
		"GET a": "[a] true", "MGET a b": "[a b] true", "HGET a f": "[a] true", "LCS a b LEN": "[a b] true", "EXISTS a b": "[a b] true",
		"DBSIZE": "[] false", "SCAN 0": "[] false", "RANDOMKEY": "[] false", "SORT_RO a GET b*": "[] false", "EVAL_RO s 1 a": "[] false",
		"XREAD COUNT 1 STREAMS a b 0 0": "[a b] true", "JSON.MGET a b $": "[a b] true", "SINTERCARD 2 a b": "[a b] true",
		"SET a v": "[] false",
	} {
		args := words(line)
		keys, known := KeysRead(nil, table.Lookup(args[0]), args)
		if got := fmt.Sprintf("%s %v", keys, known); got != want {
			t.Errorf("KeysRead(%s) = %s, want %s", line, got, want)
		}
	}
}

// visibleState returns what clients can read of a key at the applied log time.
func visibleState(m *Machine, db uint32, key []byte) (state []byte) {
	for _, name := range []string{"DUMP", "PEXPIRETIME"} {
		view := m.View(db, 0, true)
		var call command.ReadCall
		call.Reset([][]byte{[]byte(name), key}, &view, resp.RESP3)
		state = m.RunRead(&call, m.o.CommandTable.Lookup([]byte(name))).Append(state, resp.RESP3)
		view.Release()
	}
	return state
}

// An entry changes no key that is outside its footprint and stable until its time.
func TestEntriesStayInTheirFootprint(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 43))
	log := append(requestsOf([]string{"SET k0 v"}), newGoldenGrammar(t, rng).log(1500)...)
	log[0].ops[0].args = []string{SemanticsCommand, fmt.Sprint(keyspace.SemanticsNewest)}
	r, checked, unstable := newReplica(t), 0, 0
	type dbKey struct {
		db  uint32
		key string
	}
	for _, e := range batches(log, func() int { return 1 + rng.IntN(3) }) {
		touched, before := map[string]bool{}, map[dbKey]string{}
		millis, known := r.m.Footprint(e.data, func(key []byte) { touched[string(key)] = true }, nil)
		r.m.RLock()
		for i := range worldDatabases * 5 * typedKeys {
			at := dbKey{uint32(i % worldDatabases), fmt.Sprintf("%c%d", "hlszk"[i/worldDatabases%5], i/worldDatabases/5)}
			switch key := []byte(at.key); {
			case !known || touched[at.key]:
			case r.m.IsStableUntil(at.db, [][]byte{key}, millis):
				before[at] = string(visibleState(r.m, at.db, key))
			default:
				unstable++
			}
		}
		r.m.RUnlock()
		r.apply([]entry{e})
		r.m.RLock()
		for at, want := range before {
			if checked++; string(visibleState(r.m, at.db, []byte(at.key))) != want {
				t.Errorf("entry %d has changed %v: %s", e.index, at, r.m.Describe(e.data))
			}
		}
		r.m.RUnlock()
	}
	if checked < 10_000 || unstable == 0 {
		t.Errorf("%d keys were checked and %d were unstable; want many, and some", checked, unstable)
	}
}

func TestKeysThatOtherWritesMayChangeAreNotStable(t *testing.T) {
	r := newReplicaGroupRig(t)
	r.do("SET plain v")
	r.do("SET leased v LEASE " + strings.Trim(r.do("LEASE GRANT 100"), ":|"))
	want := func(when, key string, stable bool) {
		t.Helper()
		r.m.RLock()
		defer r.m.RUnlock()
		if got := r.m.IsStableUntil(0, words(key), r.now); got != stable {
			t.Errorf("%s: IsStableUntil(%s) = %v, want %v", when, key, got, stable)
		}
	}
	want("without a lock", "plain absent", true)
	want("without a lock", "plain leased", false)
	b := &batch{}
	b.add(AppendLockDatabase(nil, 1, 0), LocalOp{LargeState: &LargeOpState{}})
	r.run(b)
	want("with a lock", "plain", false)
}
