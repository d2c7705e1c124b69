package features

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// All keys have one tag, so that they move together and may be used in one request.
const (
	tag        = "{t}"
	barrierKey = tag + "barrier" // changes after each probe; its invalidation ends those of the probe
	paddingKey = tag + "padding" // gets enough changes to send a request to the background
)

// keyType has templates of commands for one kind of key. Their placeholders are:
//
//	K, O    the key, and a second key       F, V    a field or member, and a value
//	N, G    a small number, and a far one   I, J    a new id of a stream, and an earlier one
//	(...)   is repeated, sometimes very often
type keyType struct {
	name     string
	first    string // makes the key
	commands string // separated by |
	reads    string // show all of the key
}

func keyTypes() []keyType {
	return []keyType{
		{"string", "SET K V", "SET K V|SET K V NX|SET K V KEEPTTL|SET K N|INCR K|APPEND K V|SETRANGE K N V|GETDEL K|GETEX K PERSIST",
			"GET K"},
		{"bitmap", "SETBIT K G 1", "SETBIT K G 1|SETBIT K G 0|SETBIT K N 1|BITFIELD K SET u8 G N|APPEND K V",
			"STRLEN K|BITCOUNT K|BITPOS K 1 100"},
		{"hll", "PFADD K (F)", "PFADD K (F)|PFADD K F|PFMERGE K O", "PFCOUNT K|STRLEN K"},
		{"json", `JSON.SET K $ {"a":[],"n":1}`, "JSON.ARRAPPEND K $.a (G)|JSON.NUMINCRBY K $.n N|JSON.ARRPOP K $.a N|JSON.SET K F N",
			"JSON.GET K"},
		{"bloom", "BF.RESERVE K 0.01 50000", "BF.ADD K F|BF.MADD K (F)", "BF.INFO K|BF.MEXISTS K f1 f2 f3 f4|DUMP K"},
		{"vectorset", "VADD K VALUES 2 N G F", "VADD K VALUES 2 N G F|VADD K VALUES 2 G N F SETATTR V|VREM K F|VSETATTR K F V",
			"VINFO K|VSIM K VALUES 2 1 1 WITHSCORES WITHATTRIBS COUNT 1000|DUMP K"},
		{"list", "RPUSH K (V)", "RPUSH K (V)|LPUSH K V|LPOP K N|RPOP K|LTRIM K N -2|LSET K N V|LINSERT K BEFORE v1 V|LREM K 0 V|LMOVE K " +
			"O LEFT RIGHT",
			"LRANGE K 0 -1"},
		{"set", "SADD K (F)", "SADD K (F)|SADD K (N)|SADD K F|SREM K (F)|SMOVE K O F|SUNIONSTORE K K O|SDIFFSTORE O K", "SORT_RO K ALPHA"},
		{"zset", "ZADD K (N F)", "ZADD K (N F)|ZADD K NX N F|ZINCRBY K N F|ZREM K (F)|ZPOPMIN K N|ZREMRANGEBYSCORE K N N|ZUNIONSTORE O 1 K",
			"ZRANGE K 0 -1 WITHSCORES"},
		{"hash", "HSET K (F V)",
			"HSET K (F V)|HSETNX K F V|HDEL K (F)|HINCRBY K n N|HPEXPIREAT K 4102444800000 FIELDS 2 F F|HPERSIST K FIELDS 1 F",
			"HGETALL K|HPEXPIRETIME K FIELDS 3 f1 f2 f3"},
		{"stream", "XGROUP CREATE K g 0 MKSTREAM",
			"XADD K I F V|XADD K I F V|XADD K I F V|XADD K I (F V)|XADD K MAXLEN 2 I F V|XTRIM K MAXLEN N|" +
				"XDEL K J|XDEL K (J)|XSETID K I|XREADGROUP GROUP g F COUNT N STREAMS K >|XACK K g (J)|XGROUP SETID K g J|XGROUP " +
				"CREATECONSUMER K g F",
			"XRANGE K - +|XINFO GROUPS K|XPENDING K g"},
	}
}

// request is one command, alone or with others in a transaction or a script.
type request struct {
	key      string
	commands [][]string
}

func (r request) String() string { return fmt.Sprintf("%.400s", fmt.Sprint(r.commands)) }

// script is what one seed does.
type script struct {
	history []request // the first half comes before a copy begins, and the rest while it runs
	probes  []request
	reads   []request
}

type generator struct {
	rng    *rand.Rand
	lastID map[string]int // by stream
}

func newScript(seed uint64) (s script) {
	const keysOfType, historyOfKey, probesOfKey = 2, 8, 5
	g := generator{rand.New(rand.NewPCG(seed, 41)), map[string]int{}}
	for step := range historyOfKey + probesOfKey + 1 {
		for _, t := range keyTypes() {
			commands := strings.Split(t.commands+t.generalCommands(), "|")
			for i := range keysOfType {
				key, template := fmt.Sprint(tag, t.name, i), commands[g.rng.IntN(len(commands))]
				switch {
				case step == 0:
					s.history = append(s.history, g.request(key, t.first))
				case step < historyOfKey:
					s.history = append(s.history, g.request(key, template))
				case step < historyOfKey+probesOfKey:
					// Whether the poll of a known consumer changes the stream depends on the time.
					template = strings.Replace(template, "GROUP g F", fmt.Sprintf("GROUP g c%d-%d", step, i), 1)
					s.probes = append(s.probes, g.request(key, template))
				default:
					for read := range strings.SplitSeq(t.reads+"|OBJECT ENCODING K|PEXPIRETIME K|MEMORY USAGE K", "|") {
						s.reads = append(s.reads, request{key, [][]string{g.command(key, read)}})
					}
				}
			}
		}
	}
	// Every seed has a stream that is trimmed before the copy, and changes in each way afterwards.
	for i, template := range strings.Split("XADD K I F V|XADD K I F V|XADD K I F V|XADD K I F V|XTRIM K MAXLEN 3", "|") {
		s.history = slices.Insert(s.history, len(s.history)/3+i, g.request(tag+"trimmed", template))
	}
	for template := range strings.SplitSeq("XADD K I F V|XDEL K 3|XSETID K I|XTRIM K MAXLEN 1", "|") {
		s.probes = append(s.probes, g.request(tag+"trimmed", template))
	}
	return s
}

// generalCommands returns templates for keys of any type. On every node, COPY writes the gaps of a
// bitmap, and orders the fields of a hash by the store's random seed. So these two are only
// renamed.
func (t keyType) generalCommands() string {
	const always = "|PEXPIREAT K 4102444800000|PERSIST K|RENAME O K|TOUCH K"
	if t.name == "bitmap" || t.name == "hash" {
		return always + "|RENAME K O"
	}
	return always + "|COPY K O REPLACE|COPY O K REPLACE"
}

// wrapper is a script that may read its key before and after a command.
const wrapper = `
if ARGV[1] == 'true' then redis.call('EXISTS', KEYS[1]) end
local reply = redis.pcall(unpack(ARGV, 3))
if ARGV[2] == 'true' then redis.call('EXISTS', KEYS[1]) end
for i = 1, 5 do redis.call('RPUSH', KEYS[3], i) end
redis.call('DEL', KEYS[3])
return reply`

func (g *generator) request(key, template string) request {
	command, readsBefore, readsAfter := g.command(key, template), g.rng.IntN(2) == 0, g.rng.IntN(2) == 0
	switch g.rng.IntN(3) {
	case 0:
		return request{key, [][]string{command}}
	case 1:
		eval := []string{"EVAL", wrapper, "3", key, key + "'", paddingKey, strconv.FormatBool(readsBefore), strconv.FormatBool(readsAfter)}
		return request{key, [][]string{append(eval, command...)}}
	}
	block := [][]string{{"MULTI"}}
	if readsBefore {
		block = append(block, []string{"EXISTS", key})
	}
	if block = append(block, command); readsAfter {
		block = append(block, []string{"EXISTS", key})
	}
	return request{key, append(block, []string{"RPUSH", paddingKey, "1", "2", "3", "4", "5"}, []string{"DEL", paddingKey}, []string{
		"EXEC",
	})}
}

func (g *generator) command(key, template string) (args []string) {
	fields := 12
	if head, rest, repeats := strings.Cut(template, "("); repeats {
		times := 1 + g.rng.IntN(8)
		if g.rng.IntN(5) == 0 {
			times, fields = 400, 450 // a hash stays small enough to be shown in order
		}
		template = head + strings.Repeat(strings.TrimSuffix(rest, ")")+" ", times)
	}
	for word := range strings.FieldsSeq(template) {
		switch word {
		case "K":
			word = key
		case "O":
			word = key + "'"
		case "F":
			word = fmt.Sprint("f", g.rng.IntN(fields))
		case "V":
			if word = fmt.Sprint("v", g.rng.IntN(5)); g.rng.IntN(20) == 0 {
				word = strings.Repeat(word, 200)
			}
		case "N":
			word = strconv.Itoa(g.rng.IntN(6))
		case "G":
			word = strconv.Itoa(8 * (bitmapBytes - g.rng.IntN(bitmapBytes/4)))
		case "I":
			g.lastID[key]++
			word = strconv.Itoa(g.lastID[key])
		case "J":
			word = strconv.Itoa(max(1, g.lastID[key]-g.rng.IntN(4)))
		}
		args = append(args, word)
	}
	return args
}
