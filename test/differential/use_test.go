package differential

// This file compares which commands count as a use of their keys, and so delay their eviction. It
// runs the lines of lookups_test.go, and further writes that change nothing.

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// noOpLines are writes that find their key and leave it as it is.
var noOpLines = strings.Split(strings.TrimSpace(`
SETNX s v; HSETNX h f 2; ZADD z 1 a; SET s v NX; SET s v NX PX 30000; SETRANGE s 0 a; MSETNX s v n v; SETBIT s 1 1; BITFIELD s OVERFLOW FAIL INCRBY u2 0 9; EXPIRE s 100 GT; INCRBY n 0
LREM l 0 9; LINSERT l BEFORE 9 9; LTRIM l 0 -1; LSET l 9 x; LSET l 0 3; SADD m 1; SREM m 9; SMOVE m l 1; HSET h f 1; HDEL h none; HINCRBY h f 0
ZADD z NX 5 a; ZADD z XX 5 none; ZADD z GT 0 a; ZINCRBY z 0 a; ZREM z none; ZREMRANGEBYRANK z 8 9; ZREMRANGEBYSCORE z 8 9; ZREMRANGEBYLEX z [x [y
GEOADD g NX 1 1 p; PFADD p a; PFADD p; XDEL x 9-9; XTRIM x MAXLEN 9; XACK x group 9-9; XCLAIM x group c 99999999 1-1; XSETID x 1-0
XGROUP CREATECONSUMER x group c; XGROUP DELCONSUMER x group none; XGROUP DESTROY x none; XAUTOCLAIM x group c 99999999 0
XREADGROUP GROUP idle c STREAMS x >; XREADGROUP GROUP idle c BLOCK 1 STREAMS x >; XREAD BLOCK 1 STREAMS x $; KEYS s; SCAN 0 MATCH s
EVAL return(redis.call('SET','s','v','NX')) 0; EVAL return{redis.call('EXISTS','s'),redis.call('TTL','n'),redis.call('TYPE','l')} 0
`), "\n")

// useDifferences are the cases in which a key is not used here, unlike in Redis.
var useDifferences = []string{
	"RESTORE-ASKING s 0 x in MULTI",             // it is refused
	"SMOVE none m 1", "SMOVE none m 1 in MULTI", // docs/corner-cases.md
}

// useMetric is a way to observe the use of a key: RESTORE sets a value to unusedValue, and OBJECT
// shows whether a command has changed it.
type useMetric struct {
	policies   [2]string // in Redis, and here
	subcommand string    // of OBJECT, and option of RESTORE
}

const unusedValue = 100

func (m useMetric) showsUse(value int64) bool {
	return value < unusedValue || m.subcommand == "FREQ" && value > unusedValue
}

// TestUseOfKeys compares the keys that each command uses with those in redis-server.
func TestUseOfKeys(t *testing.T) {
	needRedis(t)
	p := newPair(t, *server, *pipeline)
	lookups, noOps := parseLookupCases(lookupLines), parseLookupCases(noOpLines)
	cases := slices.Concat(lookups, noOps)
	p.lookupsCover(t, cases)
	for _, m := range []useMetric{
		{[2]string{"allkeys-lfu", "allkeys-lfu"}, "FREQ"},
		{[2]string{"allkeys-lru", "allkeys-adaptive"}, "IDLETIME"},
	} {
		var used [2][]string
		for i, s := range p.endpoints {
			if err := s.reset(setting{proto: 2}); err != nil {
				t.Fatal(err)
			}
			s.mustDo(t, "CONFIG", "SET", "maxmemory-policy", m.policies[i], "lfu-log-factor", "0", "lfu-decay-time", "0",
				"maxmemory", "1gb") // without a limit, Redis shares the value among all equal integers
			// A single node answers a write without the log only if it is not behind another one.
			used[i] = append(s.usedKeys(t, m, lookups, true), s.usedKeys(t, m, noOps, false)...)
		}
		for i, c := range cases {
			if used[0][i] != used[1][i] && !slices.Contains(useDifferences, c.String()) {
				t.Errorf("%s, by %s: uses [%s] in Redis, and [%s] here", c, m.subcommand, used[0][i], used[1][i])
			}
		}
	}
}

// usedKeys runs each case on unused keys, and returns the names of those that it has used.
func (s *endpoint) usedKeys(t *testing.T, m useMetric, cases []lookupCase, pipelined bool) (used []string) {
	t.Helper()
	s.mustDo(t, "FLUSHALL")
	for _, line := range append(slices.Clone(lookupKeys), "XGROUP CREATE x idle $", "XGROUP CREATECONSUMER x idle c") {
		s.mustDo(t, strings.Fields(line)...)
	}
	keys := strings.Fields("s n l m h z g p x")
	setUp, inspect := [][]string{{"FLUSHALL"}}, [][]string{{"UNWATCH"}}
	for _, key := range keys {
		setUp = append(setUp, []string{"RESTORE", key, "0", s.mustDo(t, "DUMP", key).Text, m.subcommand, fmt.Sprint(unusedValue)})
		inspect = append(inspect, []string{"OBJECT", m.subcommand, key})
	}
	var replies []wire.Reply
	for chunk := range slices.Chunk(cases, lookupChunk) {
		var commands [][]string
		for _, c := range chunk {
			if commands = append(commands, setUp...); !pipelined {
				replies, commands = append(replies, s.mustPipeline(t, commands)...), nil
			}
			commands = append(append(commands, c.request()...), inspect...)
		}
		replies = append(replies, s.mustPipeline(t, commands)...)
	}
	for _, c := range cases {
		replies = replies[len(setUp)+len(c.request())+1:]
		var names []string
		for i, r := range replies[:len(keys)] {
			if !r.Nil && m.showsUse(r.Int) {
				names = append(names, keys[i])
			}
		}
		used, replies = append(used, strings.Join(names, " ")), replies[len(keys):]
	}
	return used
}

func (s *endpoint) mustDo(t *testing.T, args ...string) wire.Reply {
	t.Helper()
	r := s.mustPipeline(t, [][]string{args})[0]
	if r.Err() != nil {
		t.Fatalf("%s: %s: %v", s.name, line(args), r.Err())
	}
	return r
}

// mustPipeline sends commands at once, and returns their replies.
func (s *endpoint) mustPipeline(t *testing.T, commands [][]string) []wire.Reply {
	t.Helper()
	last := len(commands) - 1
	for _, args := range commands[:last] {
		s.conn.Append(args...)
	}
	r, err := s.do(commands[last])
	replies := []wire.Reply{r}
	for err == nil && len(replies) < len(commands) {
		r, err = s.conn.Read()
		replies = append(replies, r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return replies
}
