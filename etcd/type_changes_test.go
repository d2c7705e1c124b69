package etcd_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// keyMakers has a command for each type, and for strings shorter and longer than a score or a
// record.
func keyMakers() []string {
	return []string{"SET %s abc", "SET %s 123456789", "SET %s " + strings.Repeat("v", 3000), "HSET %s f v", "RPUSH %s 1", "SADD %s m",
		"GEOADD %s 1 1 m", "XADD %s 1-1 f v", "JSON.SET %s $ [1]", "BF.ADD %s m", "VADD %s VALUES 2 1 0 m"}
}

// replacements returns the transactions that overwrite k, whatever its type. The first command of
// each runs before, and makes the key s.
func replacements() (list [][]string) {
	for _, maker := range keyMakers() {
		source := fmt.Sprintf(maker, "s")
		list = append(list, []string{source, "RENAME s k"}, []string{source, "COPY s k REPLACE"},
			[]string{source, "RESTORE k 0 (dump) REPLACE"}, []string{source, "DEL k", fmt.Sprintf(maker, "k")})
	}
	for _, family := range [][]string{
		{"SET s x", "SET k x", "SETEX k 999 x", "PSETEX k 999000 x", "MSET k x", "MSETEX 1 k x EX 999", "BITOP NOT k s"},
		{"SADD s 1", "SUNIONSTORE k s", "SINTERSTORE k s", "SDIFFSTORE k s", "SORT s STORE k"},
		{"GEOADD s 1 1 m", "ZUNIONSTORE k 1 s", "ZINTERSTORE k 1 s", "ZDIFFSTORE k 1 s", "ZRANGESTORE k s 0 -1",
			"GEOSEARCHSTORE k s FROMMEMBER m BYRADIUS 1 m", "GEORADIUS s 1 1 1 km STORE k", "GEORADIUSBYMEMBER s m 1 m STOREDIST k"},
	} {
		for _, line := range family[1:] {
			list = append(list, []string{family[0], line})
		}
	}
	return list
}

// Every type replaces every type in every way, and all readers of history agree with what GET, TYPE
// and DUMP have said at the time.
func TestEveryTypeReplacesEveryType(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	n := start(t, "--durability", "replicated")
	c, blocked := wire.MustDial(t, n.redis), wire.MustDial(t, n.redis)
	live := n.watch("k", "", 0)
	for _, maker := range keyMakers() {
		for _, lines := range replacements() {
			if checkReplacement(t, c, blocked, live, fmt.Sprintf(maker, "k"), lines); t.Failed() {
				t.Fatalf("after %.30s and %.60q", maker, lines)
			}
		}
	}
}

func checkReplacement(t *testing.T, c, blocked *wire.Conn, live *watcher, maker string, lines []string) {
	do := func(format string, args ...any) wire.Reply {
		return c.MustDo(t, strings.Fields(fmt.Sprintf(format, args...))...)
	}
	transact := func(dump string, lines ...string) (rev int64, kind, content string) {
		wasString := do("TYPE k").Text == "string"
		do("MULTI")
		for _, line := range lines {
			args := strings.Fields(line)
			if i := slices.Index(args, "(dump)"); i >= 0 {
				args[i] = dump
			}
			c.MustDo(t, args...)
		}
		if r := do("EXEC").String(); strings.Contains(r, "(error)") {
			t.Fatalf("%.60q = %s", lines, r)
		}
		if rev, kind = do("REVISION").Int, do("TYPE k").Text; wasString || kind == "string" {
			event, _, hasPrev := strings.Cut(live.next(), " was ")
			if strings.HasPrefix(event, "PUT") != (kind == "string") || hasPrev != wasString ||
				!strings.Contains(event, fmt.Sprint("/", rev, "/")) {
				t.Errorf("at %d, k is a %s, and the watch gets %s with prev_kv = %t", rev, kind, event, hasPrev)
			}
		}
		return rev, kind, do("DUMP k").Text
	}
	before, oldKind, oldContent := transact("", "DEL k s", maker, lines[0])
	oldString := c.Ask(t, "GET", "k").Text
	blocked.Append("XREAD", "BLOCK", "0", "STREAMS", "__changes+prev__:k", fmt.Sprint(before))
	must(0, blocked.Flush())
	after, kind, content := transact(do("DUMP s").Text, lines[1:]...)
	if do("AT %d DUMP k", before).Text != oldContent || do("AT %d DUMP k", after).Text != content {
		t.Error("AT does not return the versions")
	}
	for _, options := range []string{"", "REV", "WHO"} {
		history := do("HISTORY k FROM %d %s", before, options).String()
		if !strings.Contains(history, fmt.Sprint(before)) || !strings.Contains(history, fmt.Sprint(after)) {
			t.Errorf("HISTORY %s lacks %d or %d: %.500s", options, before, after, history)
		}
	}
	for _, form := range []string{"", "+prev", "+keys", "+prev+keys", "+progress", "+prev+progress"} {
		entries := do("XRANGE __changes%s__:k %d +", form, after).Elems
		others := [][]wire.Reply{do("XREVRANGE __changes%s__:k + %d", form, after).Elems,
			do("XREAD STREAMS __changes%s__@0__:k %d", form, before).Elems[0].Elems[1].Elems[:len(entries)]}
		if slices.Reverse(others[0]); form == "+prev" {
			others = append(others, must(blocked.Read()).Elems[0].Elems[1].Elems)
		}
		for _, other := range others {
			if fmt.Sprint(other) != fmt.Sprint(entries) {
				t.Errorf("%s: XRANGE returns %.500v, and another form %.500v", form, entries, other)
			}
		}
		old, hasOld := entries[0].Elems[1].Fields()["old"]
		wantsOld := strings.Contains(form, "prev") && slices.Contains([]string{"string", "ReJSON-RL", "MBbloom--"}, oldKind)
		if hasOld != wantsOld || hasOld && oldKind == "string" && old != oldString {
			t.Errorf("%s: a %s becomes a %s with %.500v", form, oldKind, kind, entries[0])
		}
	}
}
