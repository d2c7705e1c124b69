package sm

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
)

// declaredWrites are statements that provably write only keys from KEYS.
var declaredWrites = []string{
	`redis.call('set', KEYS[1], ARGV[2])`,
	`server.pcall('APPEND', KEYS[#KEYS], redis.sha1hex(ARGV[2]))`,
	`local a = KEYS[2] local b = a local function f() return function() redis.call('set', b, ARGV[2]) end end f()()`,
	`for i, key in ipairs(KEYS) do redis.call('set', key, ARGV[2], 'PX', 1e6) end`,
	`for i = 1, #KEYS do redis.call('pexpire', KEYS[i], 1e6 + tonumber(ARGV[2])) end`,
	`redis.call('del', unpack(KEYS))`,
	`redis.pcall('rpush', KEYS[1], unpack(ARGV))`,
	`redis.call('mset', KEYS[1], ARGV[1], KEYS[2], ARGV[2])`,
	`if redis.pcall('get', ARGV[1]) then redis.call('del', KEYS[1]) redis.call('publish', ARGV[1], 'm') end`,
	`redis.call('select', 1) redis.call('set', KEYS[1], redis.call('time')[2])`,
}

// undeclaredWrites are statements that may write the key ARGV[1] or k0, or let later ones do so.
var undeclaredWrites = []string{
	`redis.call('set', ARGV[1], ARGV[2])`,
	`redis.call('set', 'k0', ARGV[2])`,
	`redis.call('set', KEYS[1]:sub(1, 1) .. 0, ARGV[2])`,
	`redis.call('set', KEYS[3] or ARGV[1], ARGV[2])`,
	`redis.call('set', unpack(ARGV))`,
	`redis.call('del', KEYS[1], unpack(ARGV))`,
	`redis.call('mset', KEYS[1], unpack({1, ARGV[1], ARGV[2]}))`,
	`(function(...) redis.call('mset', KEYS[1], ...) end)(1, ARGV[1], ARGV[2])`,
	`redis.pcall('rename', KEYS[1], ARGV[1])`,
	`redis.pcall('sort', KEYS[1], 'ALPHA', 'STORE', ARGV[1])`,
	`redis.pcall('lmpop', 2, KEYS[1], ARGV[1], 'LEFT')`,
	`redis.call('flushdb')`,
	`local name = 'get' name = 'del' redis.call(name, ARGV[1])`,
	`KEYS[1] = ARGV[1]`,
	`(KEYS)[1] = ARGV[1]`,
	`local t = KEYS t[1] = ARGV[1]`,
	`({KEYS})[1][1] = ARGV[1]`,
	`table.insert(KEYS, 1, ARGV[1])`,
	`rawset(KEYS, 1, ARGV[1])`,
	`_G.KEYS[1] = ARGV[1]`,
	`loadstring('KEYS[1] = ARGV[1]')()`,
	`local _, t = ipairs(KEYS) t[1] = ARGV[1]`,
	`for _ in function(t) t[1] = ARGV[1] end, KEYS do end`,
	`local function unpack(t) t[1] = ARGV[1] end unpack(KEYS)`,
	`setmetatable(KEYS, {__index = function() return ARGV[1] end}) redis.call('set', KEYS[9], ARGV[2])`,
	`local KEYS = ARGV redis.call('set', KEYS[1], ARGV[2])`,
	`local key = KEYS[1] for i = 1, 2 do redis.call('set', key, ARGV[2]) key = ARGV[1] end`,
	`local key = KEYS[1] pcall(function() key = ARGV[1] end) local copy = key redis.call('set', copy, ARGV[2])`,
	`for _, key in ipairs(KEYS) do key = ARGV[1] redis.call('set', key, ARGV[2]) end`,
	`for i in ipairs(KEYS) do redis.call('set', i, ARGV[2]) end`,
	`local call = redis.call call('set', ARGV[1], ARGV[2])`,
	`local r = redis r.call('set', ARGV[1], ARGV[2])`,
	`redis['ca' .. 'll']('set', ARGV[1], ARGV[2])`,
	`pcall(redis.call, 'set', ARGV[1], ARGV[2])`,
	`local _ = KEYS[redis.call('del', ARGV[1])]`,
	`repeat until {[redis.call('del', ARGV[1])] = 1}`,
}

func (r *rig) loadScript(text string) (hash string) {
	r.t.Helper()
	b := &batch{}
	b.add(AppendCommand(nil, 0, append(words("SCRIPT LOAD"), []byte(text))), LocalOp{})
	reply := r.run(b)[0]
	if reply[0] != '$' {
		r.t.Fatalf("%s: %s", text, reply)
	}
	return strings.Split(reply, "|")[1]
}

func TestFootprintOfScripts(t *testing.T) {
	r := newReplicaGroupRig(t)
	check := func(text string, prefix [][]byte, want string) {
		t.Helper()
		if got := footprintText(r.m, 1, AppendCommand(nil, 0, append(prefix, words("2 a b c")...))); got != want {
			t.Errorf("the footprint of %s as %q is %q, want %q", text, prefix, got, want)
		}
	}
	for want, texts := range map[string][]string{"a b": declaredWrites, "unknown": undeclaredWrites, "": {`redis.call('get', ARGV[1])`}} {
		for _, text := range texts {
			hash := r.loadScript(text)
			check(text, append(words("EVAL"), []byte(text)), want)
			for _, prefix := range []string{"evalsha ", " EVALSHA ", " AS user EVALSHA "} {
				check(text, words(prefix+strings.ToUpper(hash)), want)
			}
		}
	}
	for name, want := range map[string]string{"SET": "unknown", "OTHER": "a b"} {
		prefix := append(words(command.RunRenamed), command.Renames{}.With(name, "RENAME"))
		check(declaredWrites[0], append(prefix, words("user EVALSHA "+r.loadScript(declaredWrites[0]))...), want)
	}
}

// otherWrites are commands that the grammar of TestEntriesStayInTheirFootprint lacks. K is a key.
var otherWrites = []string{
	"DEL K K K", "XADD K * f v", "XGROUP CREATE K g 0 MKSTREAM", "XREADGROUP GROUP g c STREAMS K >", "XAUTOCLAIM K g d 0 0",
	"XTRIM K MAXLEN 0", "JSON.SET K $ [1]", "JSON.MSET K $ [] K $ [2]", "JSON.ARRAPPEND K $ 1", "PFADD K K", "PFMERGE K K", "BF.ADD K K",
	"GEOADD K 1 1 K", "GEORADIUS K 1 1 9 km STORE K STOREDIST K", "GEOSEARCHSTORE K K FROMLONLAT 1 1 BYRADIUS 9 km", "ZMPOP 2 K K MIN",
	"ZUNIONSTORE K 1 K", "MSETEX 2 K K K K", "VADD K VALUES 2 1 2 K", "PUBLISH K K", "SPUBLISH K K", command.CompactStep + " 9",
}

func TestRandomScriptsStayInTheirFootprint(t *testing.T) {
	const keys = 8
	r, rng, keyMark := newReplicaGroupRig(t), rand.New(rand.NewPCG(7, 8)), regexp.MustCompile(`\bK\b`)
	pick := func(list []string) string { return list[rng.IntN(len(list))] }
	state := func() (all [keys]string) {
		r.m.RLock()
		defer r.m.RUnlock()
		for i := range all {
			key := fmt.Append(nil, "k", i)
			all[i] = string(visibleState(r.m, 0, key)) + string(visibleState(r.m, 1, key))
		}
		return all
	}
	changesByKnown := map[bool]int{}
	for i := range 6000 {
		line, text := pick(otherWrites), ""
		switch rng.IntN(20) {
		case 0:
			line = fmt.Sprint("COMPACT ", r.revision())
		case 1, 2, 3:
			text = "do " + pick(undeclaredWrites) + " end "
			fallthrough
		case 4, 5, 6:
			text += pick(declaredWrites)
			line = fmt.Sprintf("EVALSHA %s 2 K K K %d", r.loadScript(text), i)
		}
		line = keyMark.ReplaceAllStringFunc(line, func(string) string { return fmt.Sprint("k", rng.IntN(keys)) })
		footprint, before := footprintText(r.m, 1, AppendCommand(nil, 0, words(line))), state()
		r.do(line)
		for k, after := range state() {
			if after == before[k] {
				continue
			}
			known := footprint != "unknown"
			if changesByKnown[known]++; known && !slices.Contains(strings.Fields(footprint), fmt.Sprint("k", k)) {
				t.Fatalf("%s has changed k%d, but its footprint is %q\n%s", line, k, footprint, text)
			}
		}
	}
	if changesByKnown[true] < 1000 || changesByKnown[false] < 500 {
		t.Errorf("changes with and without a known footprint: %v; want many of both", changesByKnown)
	}
}
