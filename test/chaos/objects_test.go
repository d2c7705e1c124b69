package chaos

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	objectKeys  = 2               // of each type
	objectEpoch = 3 * time.Second // after which other keys are used, so that each history is short
	objectPause = 4 * time.Millisecond
	checkMax    = 2 * time.Minute // for one key

	// Each write with an unknown outcome multiplies the orders that the check has to try. After
	// this many, a key is only read.
	unknownWritesMax = 4
)

// Objects are strings, hashes, sets, sorted sets, lists, JSON documents, Bloom filters and vector
// sets that all clients write and read. porcupine checks that each key is linearizable with the
// semantics of Redis.
func objects() workload {
	return workload{name: "objects", clientsPerNode: 4, run: (&objectClients{unknownWrites: tally{}}).run, check: checkObjects}
}

type objectClients struct {
	mu            sync.Mutex
	unknownWrites tally // by key
}

// addUnknown adds to the number of a key's writes with an unknown outcome, and returns it.
func (o *objectClients) addUnknown(key string, n int) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unknownWrites[key] += n
	return o.unknownWrites[key]
}

func (o *objectClients) run(tr *harness, h *history, c *client) {
	kinds := []string{"string", "hash", "set", "zset", "list", "json", "bloom", "vectorset"}
	for n := c.id; tr.running(); n++ {
		kind := kinds[n%len(kinds)]
		key := tr.key(kind, int(tr.now()/objectEpoch), c.rng.IntN(objectKeys))
		args := c.request(kind, key, fmt.Sprintf("%d.%d", c.id, n))
		if reads(args[0]) {
			askInAnyForm(tr, h, c, args)
		} else if o.addUnknown(key, 0) < unknownWritesMax && askInAnyForm(tr, h, c, args).result == unknown {
			o.addUnknown(key, 1)
		}
		tr.wait(objectPause)
	}
}

// askInAnyForm sends a command by itself, in a transaction or in a script. The history shows the
// command and its own reply.
func askInAnyForm(tr *harness, h *history, c *client, args []string) (o op) {
	key, call := args[1], "return redis.call('"+args[0]+"', "
	eval := func(text, declared, first string) op {
		return tr.ask(&history{}, c, args[0], append([]string{"EVAL", text, "1", declared, first}, args[2:]...))
	}
	switch c.rng.IntN(8) {
	case 0:
		if o = tr.ask(&history{}, c, args[0], []string{"MULTI"}, args, []string{"EXEC"}); o.ok() && len(o.reply.Elems) == 1 {
			o.reply = o.reply.Elems[0]
		}
	case 1:
		o = eval(call+"KEYS[1], unpack(ARGV, 2))", key, "")
	case 2: // declares another key of the same slot
		other := key + ":other"
		if !strings.Contains(key, "{") {
			other = "{" + key + "}"
		}
		o = eval(call+"unpack(ARGV))", other, key)
	case 3: // one script that sometimes writes
		o = eval("return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))", key, args[0])
	default:
		return tr.ask(h, c, args[0], args)
	}
	o.args = args
	h.add(o)
	return o
}

// request returns a random command on a key, with a value that no other request has.
func (c *client) request(kind, key, value string) []string {
	some := string(rune('a' + c.rng.IntN(6)))
	small := strconv.Itoa(1 + c.rng.IntN(9))
	pick := func(lines ...string) []string {
		args := strings.Fields(lines[c.rng.IntN(len(lines))])
		return slices.Insert(args, 1, key)
	}
	switch kind {
	case "string":
		return pick("GET", "GET", "SET "+value, "GETSET "+value, "GETDEL")
	case "hash":
		return pick("HSET "+some+" "+small, "HDEL "+some, "HGET "+some, "HGETALL", "HINCRBY "+some+" "+small)
	case "set":
		return pick("SADD "+some, "SADD "+some, "SREM "+some, "SISMEMBER "+some, "SMEMBERS", "SPOP", "SCARD")
	case "json":
		return pick(`JSON.MERGE $ {"`+some+`":`+small+"}", `JSON.SET $ {"`+some+`":`+small+"} NX", "JSON.DEL $."+some, "JSON.GET",
			"JSON.GET")
	case "bloom": // with so few items, it has no false positives
		return pick("BF.ADD "+some, "BF.EXISTS "+some, "BF.CARD")
	case "vectorset": // see stepVectors
		return pick("VADD VALUES 2 1 "+small+" "+some, "VADD VALUES 2 1 "+small+" "+some, "VREM "+some, "VSIM VALUES 2 1 0", "VCARD")
	case "zset":
		return pick("ZADD "+small+" "+some, "ZINCRBY "+small+" "+some, "ZREM "+some, "ZSCORE "+some, "ZRANGE 0 -1 WITHSCORES", "ZPOPMIN")
	}
	return pick("RPUSH "+value, "LPUSH "+value, "RPOP", "LPOP", "LRANGE 0 -1", "LLEN")
}

// objectModel applies a request to the model. If the reply is unknown, it returns every state that
// the request can lead to.
func objectModel() porcupine.Model {
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{""} },
		Step: func(state, input, output any) (next []any) {
			o := input.(op)
			options := map[string]string{}
			if o.args[0] == "SPOP" {
				options = pops(state.(string))
			} else {
				reply, behind := step(state.(string), o.args)
				options[reply] = behind
			}
			if o.ok() {
				behind, fits := options[output.(string)]
				if !fits {
					return nil
				}
				return []any{behind}
			}
			for _, reply := range slices.Sorted(maps.Keys(options)) {
				next = append(next, options[reply])
			}
			return next
		},
		Hash: func(state any) uint64 {
			h := fnv.New64a()
			h.Write([]byte(state.(string)))
			return h.Sum64()
		},
	}
	return model.ToModel()
}

func reads(name string) bool {
	return slices.Contains([]string{"GET", "HGET", "HGETALL", "SISMEMBER", "SMEMBERS", "SCARD", "ZSCORE", "ZRANGE", "LRANGE", "LLEN",
		"JSON.GET", "BF.EXISTS", "BF.CARD", "VSIM", "VCARD"}, name)
}

func checkObjects(ops []op) (wrong []string) {
	groups := byArg(ops, 1)
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		switch porcupine.CheckOperationsTimeout(objectModel(), operations(groups[key]), checkMax) {
		case porcupine.Illegal:
			var lines strings.Builder
			for _, o := range groups[key] {
				fmt.Fprintln(&lines, o)
			}
			wrong = append(wrong, key+" is not linearizable:\n"+lines.String())
		case porcupine.Unknown:
			wrong = append(wrong, fmt.Sprintf("%s could not be checked in %s", key, checkMax))
		}
	}
	return wrong
}

// operations are the requests that porcupine has to order. Refused requests and unanswered reads
// are left out. After an unanswered request a client gets another number, since porcupine's clients
// have one request at a time.
func operations(ops []op) (list []porcupine.Operation) {
	next := 1 << 20
	for _, o := range ops {
		if o.result == refused || !o.ok() && reads(o.args[0]) {
			continue
		}
		p := porcupine.Operation{ClientId: o.client, Input: o, Output: "", Call: int64(o.begin), Return: int64(o.end)}
		if o.ok() {
			p.Output = canonical(o.args, o.reply)
		} else if o.result == unknown {
			p.Return, p.ClientId = math.MaxInt64, next
			next++
		}
		list = append(list, p)
	}
	return list
}
