package backup

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// typeCommands has writes and reads for each type. K stands for a key, W for a word, N for a small
// number, and I for an entry ID that grows.
var typeCommands = map[string]struct{ writes, reads string }{
	"string": {"SET K W|SET K N|APPEND K W|INCR K|SETBIT K N00 1|SETRANGE K N000 W", "GET K"},
	"hll":    {"PFADD K W W N", "GET K|PFCOUNT K"},
	"list":   {"RPUSH K W N|LPUSH K W|LINSERT K BEFORE W W|LPOP K", "LRANGE K 0 -1"},
	"set":    {"SADD K W W N|SREM K W", "SMEMBERS K"},
	"ints":   {"SADD K N -N N0000000000|SREM K N", "SMEMBERS K"},
	"zset":   {"ZADD K N.N W -inf W 1e-N W|ZINCRBY K 0.1 W|ZREM K W|GEOADD K N N W", "ZRANGE K 0 -1 WITHSCORES"},
	"hash": {
		"HSET K W W W N|HSET K W PAGE|HPEXPIREAT K 999999999999N FIELDS 2 W W|HPERSIST K FIELDS 1 W|HDEL K W",
		"HGETALL K|HPEXPIRETIME K FIELDS 6 a b c d e f",
	},
	"stream": {
		"XADD K I W W|XADD K IDMP W N I W W|XADD K IDMPAUTO W I W N|XDEL K N-1|XTRIM K MAXLEN 1N|XGROUP CREATE K g 0 MKSTREAM|" +
			"XREADGROUP GROUP g W COUNT 2 STREAMS K >|XGROUP CREATECONSUMER K g W|XACK K g N-1|XNACK K g FAIL IDS 1 N-1|" +
			"XAUTOCLAIM K g W 0 0 COUNT 1|XCFGSET K IDMP-DURATION 8000 IDMP-MAXSIZE 50",
		"XINFO STREAM K FULL COUNT 0|XADD K IDMP a 1 99999-1 f v|XADD K IDMP b 2 99999-2 f v|XADD K IDMPAUTO c 99999-3 a 1|XLEN K",
	},
	"timed": {"XADD K IDMP W N * W W|XADD K * W W", "XINFO STREAM K FULL COUNT 0"},
	"plain": {"XADD K I W W|XGROUP CREATE K g $ MKSTREAM|XREADGROUP GROUP g W STREAMS K >", "XINFO STREAM K FULL COUNT 0"},
	"json":  {`JSON.SET K $ {"W":[N,N.5,null]}|JSON.SET K $.W "W"|JSON.NUMINCRBY K $..[0] 0.1`, "JSON.GET K"},
	"bloom": {"BF.RESERVE K 0.01 N EXPANSION 3|BF.MADD K W N WN", "BF.INFO K|BF.MEXISTS K a b c 1 2 3 a1 b2"},
	"vectors": {
		"VADD K VALUES 3 N N.5 -N W|VADD K VALUES 3 N 1 N W NOQUANT|VSETATTR K W {\"n\":N}|VREM K W",
		"VINFO K|VEMB K a|VEMB K b RAW|VGETATTR K a|VGETATTR K c|VSIM K VALUES 3 1 2 3 WITHSCORES",
	},
}

const keysPerType = 6

// writeAllTypes ignores refusals, which are part of the mix.
func writeAllTypes(t *testing.T, c *wire.Conn, name string, rng *rand.Rand) {
	letters := regexp.MustCompile("[WN]")
	placeholders := regexp.MustCompile(`^K$|^I$|^PAGE$|^[^A-JL-MO-VX-Z]*[WN][^A-JL-MO-VX-Z]*$`)
	writes := strings.Split(typeCommands[name].writes+"|PEXPIREAT K 999999999999N", "|")
	for key := range keysPerType {
		for step := range 2 + 12*key {
			args := strings.Fields(writes[rng.IntN(len(writes))])
			for i, arg := range args {
				switch {
				case !placeholders.MatchString(arg):
				case arg == "K":
					args[i] = fmt.Sprint(name, "\n\xff", key)
				case arg == "I":
					args[i] = fmt.Sprint(step+1, "-1")
				case arg == "PAGE":
					args[i] = strings.Repeat("p", 600)
				default:
					args[i] = letters.ReplaceAllStringFunc(arg, func(letter string) string {
						return string(map[string]rune{"W": 'a', "N": '1'}[letter] + rng.Int32N(6))
					})
				}
			}
			c.Ask(t, args...)
		}
	}
}

func TestRestoreToCopiesAllThatRestoreDirDoes(t *testing.T) {
	t.Parallel()
	n := start(t, "", "--durability", "replicated")
	c := wire.MustDial(t, n.Addr)
	defer c.Close()
	for name := range typeCommands {
		writeAllTypes(t, c, name, rand.New(rand.NewPCG(1, uint64(len(name)))))
	}
	// These go in parts through the export, and in pieces to the group.
	for i := range 18 {
		c.MustDo(t, "XADD", "stream\n\xff0", "IDMP", "a", fmt.Sprint(i), fmt.Sprint(100+i, "-1"), "f", strings.Repeat("x", 1<<20))
	}
	for i := range 5 {
		c.MustDo(t, "SADD", "set\n\xff0", strings.Repeat(fmt.Sprint(i), 1<<20))
		c.MustDo(t, "ZADD", "zset\n\xff0", []string{"inf", "-0", "0.1", "-inf", "1e300"}[i], strings.Repeat(fmt.Sprint(i), 1<<20))
	}
	file := n.backUp()
	n.ask("FLUSHALL")
	wantOutput(t, "kept 0 that exist; 0 had expired", "restore", "--from", file, "--to", n.Addr)
	whole := wire.MustDial(t, start(t, restored(t, file)).Addr)
	defer whole.Close()

	for name, commands := range typeCommands {
		if c.MustDo(t, "EXISTS", fmt.Sprint(name, "\n\xff", keysPerType-1)).String() != "(integer) 1" {
			t.Errorf("the writes have made no large %s", name)
		}
		for key := range keysPerType {
			for read := range strings.SplitSeq("TYPE K|PEXPIRETIME K|"+commands.reads, "|") {
				args := strings.Fields(read)
				args[slices.Index(args, "K")] = fmt.Sprint(name, "\n\xff", key)
				if got, want := c.Ask(t, args...), whole.Ask(t, args...); !reflect.DeepEqual(got, want) {
					t.Errorf("%q = %.2000s\nafter restore --dir: %.2000s", args, got, want)
				}
			}
		}
	}
}
