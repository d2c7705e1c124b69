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

// declaredWrites are statements that write only keys from KEYS.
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
	`redis.call('swapdb', 0, 1)`,
	`redis.call('move', ARGV[1], 1)`,
	`redis.call('select', 1) redis.call('set', ARGV[1], ARGV[2])`,
	`redis.call('set', ARGV[1], ARGV[2]) error('after a write')`,
	`redis.call('pexpire', ARGV[1], 1e6 + ARGV[2])`,
	`redis.pcall('setrange', ARGV[1], 9000, ARGV[2])`,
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

func withFootprint(prefixes command.Prefixes, request []byte) []byte {
	return append(AppendAttempt(AppendFootprint(nil, prefixes), 10_000, 1_000_000), request...)
}

// exceedsFootprint applies a request, and reports whether it was rolled back for that reason.
func (r *rig) exceedsFootprint(request []byte) bool {
	b := &batch{}
	b.add(request, LocalOp{})
	r.run(b)
	state := b.local.Ops[0].LargeState
	return state != nil && state.RolledBack && state.ExceededFootprint
}

func TestFootprintOfScripts(t *testing.T) {
	r := newReplicaGroupRig(t)
	check := func(request []byte, want string) {
		t.Helper()
		if got := footprintText(r.m, 1, request); got != want {
			t.Errorf("the footprint of %q is %q, want %q", request, got, want)
		}
	}
	for _, text := range slices.Concat(declaredWrites, undeclaredWrites) {
		hash := strings.ToUpper(r.loadScript(text + " " + declaredWrites[0]))
		for _, call := range []string{"evalsha ", " EVALSHA ", " AS user EVALSHA ", "FCALL "} {
			request := AppendCommand(nil, 3, words(call+hash+" 2 a b c"))
			check(request, "unknown")
			check(withFootprint(words("p: q:"), request), "a b 3/p:* 3/q:*")
		}
	}
	for _, text := range undeclaredWrites {
		if r.loadScript(text); strings.Contains(text, "redis") {
			check(evalRequest(text, "1 a"), "unknown") // it is not taken for read-only
		}
	}
	read := words("user EVALSHA " + r.loadScript(`redis.call('get', ARGV[1])`) + " 1 a")
	for name, want := range map[string]string{"GET": "unknown", "OTHER": ""} {
		check(AppendCommand(nil, 0, append(append(words(command.RunRenamed), command.Renames{}.With(name, "DEL")), read...)), want)
	}
}

func TestEveryFormOfScriptKeepsToItsFootprint(t *testing.T) {
	r := newReplicaGroupRig(t)
	r.writes(" USERS", "0", "limited", "limited on nopass ~k* +@all")
	r.writes("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(_, a) redis.call('del', a[1]) end)")
	call := "EVALSHA " + r.loadScript("redis.call('del', ARGV[1])")
	renamed := append(words(command.RunRenamed), command.Renames{}.With("OTHER", "DEL"))
	for _, form := range [][][]byte{
		words(call), words(" " + call), words(" AS limited " + call), append(renamed, words("limited "+call)...), words("FCALL f"),
	} {
		for keys, want := range map[string]bool{
			"0": true, "1 k": false, "40" + strings.Repeat(" k2", 40): true, "40" + strings.Repeat(" k2", 39) + " k": false,
		} {
			args := slices.Concat(form, words(keys+" k"))
			multi := AppendMulti(nil, nil, []MultiCommand{{Args: words("INCR n")}, {Args: args}, {Args: words("INCR n")}})
			for _, request := range [][]byte{AppendCommand(nil, 0, args), multi} {
				r.do("SET k v")
				before := r.revision()
				if got := r.exceedsFootprint(withFootprint(nil, request)); got != want || (r.revision() == before) != want {
					t.Errorf("%q: rolled back %v, want %v; revision %d after %d", request, got, want, r.revision(), before)
				}
			}
		}
	}
}

// Whatever names a script computes, few of its calls take two commits, and the footprint leaves out
// the application's other keys.
func TestFootprintsAreLearned(t *testing.T) {
	r, rng := newReplicaGroupRig(t), rand.New(rand.NewPCG(8, 8))
	for _, format := range []string{
		"app:job:%[1]d", "app:job:%[1]d:lock", "app:job_%[2]x", "app:queue:%[3]d:%[2]x:logs", "app:counter", "{app:tag%[3]d}%[2]x",
	} {
		hash, retries := r.loadScript("redis.call('incr', ARGV[1]) -- "+format), 0
		for i := range 500 {
			key := format
			if strings.Contains(format, "%") {
				key = fmt.Sprintf(format, i, rng.Uint64(), rng.IntN(50))
			}
			args := words("EVALSHA " + hash + " 0 " + key)
			prefixes, ok := r.m.Scripting().PredictPrefixes(nil, r.m.o.CommandTable.Lookup(args[0]), args)
			if !ok || prefixes.Covers([]byte("app:cache:1")) {
				t.Fatalf("%s: the footprint is %q, %v", key, prefixes, ok)
			}
			if r.exceedsFootprint(withFootprint(prefixes, AppendCommand(nil, 0, args))) {
				retries++
			}
		}
		if retries == 0 || retries > 10 {
			t.Errorf("%s: %d calls were rolled back, want 1 to 10", format, retries)
		}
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
	state := func() (all [2 * keys]string) {
		r.m.RLock()
		defer r.m.RUnlock()
		for i := range all {
			all[i] = string(visibleState(r.m, uint32(i/keys), fmt.Append(nil, "k", i%keys)))
		}
		return all
	}
	changes, rollbacks, anyCommand := 0, 0, r.loadScript("redis.call(unpack(ARGV))")
	for i := range 6000 {
		line, text := pick(otherWrites), ""
		switch rng.IntN(20) {
		case 0:
			line = fmt.Sprint("COMPACT ", r.revision())
		case 7, 8, 9, 10:
			line = "EVALSHA " + anyCommand + " 2 K K " + strings.TrimSpace(line)
		case 1, 2, 3:
			text = "do " + pick(undeclaredWrites) + " end "
			fallthrough
		case 4, 5, 6:
			text += pick(declaredWrites)
			line = fmt.Sprintf("EVALSHA %s 2 K K K %d", r.loadScript(text), i)
		}
		line = keyMark.ReplaceAllStringFunc(line, func(string) string { return fmt.Sprint("k", rng.IntN(keys)) })
		request := AppendCommand(nil, 0, words(line))
		if strings.HasPrefix(line, "EVALSHA") {
			request = withFootprint(words(pick([]string{"k", "k1", "k2 k3", "other"})), request)
		}
		footprint, before := strings.Fields(footprintText(r.m, 1, request)), state()
		if r.exceedsFootprint(request) {
			footprint = nil
			rollbacks++
		}
		for k, after := range state() {
			if after == before[k] {
				continue
			}
			key := fmt.Sprint("k", k%keys)
			covers := func(word string) bool {
				prefix, isPrefix := strings.CutSuffix(word, "*")
				return word == key || isPrefix && strings.HasPrefix(fmt.Sprint(k/keys, "/", key), prefix)
			}
			if changes++; !slices.ContainsFunc(footprint, covers) {
				t.Fatalf("%s has changed %s in database %d, but its footprint is %q\n%s", line, key, k/keys, footprint, text)
			}
		}
	}
	if changes < 1000 || rollbacks < 300 {
		t.Errorf("%d changes and %d rollbacks; want many of both", changes, rollbacks)
	}
}
