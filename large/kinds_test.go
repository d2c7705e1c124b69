package large

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
)

func TestShortestCallsAreNotLarge(t *testing.T) {
	for _, c := range slices.Concat(command.Families()...) {
		for _, s := range append(c.Subcommands, c) {
			if RouteOf(&s.WriteSize, make([][]byte, s.Arity.Min), 10) == Background {
				t.Errorf("the shortest call of %s %s is large", c.Name, s.Name)
			}
		}
	}
}

func TestRoute(t *testing.T) {
	table := command.NewTable(command.Families()...)
	for line, want := range map[string]RequestRoute{
		"SADD s a b": 0, "SADD s a b c": Background, "HSET h a 1 b 2": 0, "HSET h a 1 b 2 c 3": Background, "DEL a b": 0,
		"DEL a b c d e": Background, "MSET a 1 b 2": 0, "MSET a 1 b 2 c 3 d 4": Background, "PFMERGE a b": BoundedAttempt,
		"SPOP s 2": 0, "SPOP s 3": BoundedAttempt, "SPOP 3": 0, "COPY a b": BoundedAttempt, "EVALSHA x 0": BoundedAttempt,
		"BLPOP a b c d 0":   0,
		"BLMPOP 9 1 l LEFT": 0, "BLMPOP 0 1 l LEFT COUNT 3": BoundedAttempt, "ZMPOP 1 z MIN COUNT 3": BoundedAttempt,
		"LMOVEM a b LEFT LEFT COUNT 3 OBO": BoundedAttempt,
		"BF.MADD f a b":                    BoundedAttempt, "BF.MADD f a b c": Background,
		"XREADGROUP GROUP g c COUNT 2 STREAMS x >": 0, "XREADGROUP GROUP g c STREAMS x >": BoundedAttempt, "XADD x * a 1 b 2": 0,
		"XACK x g 1 2 3":       Background,
		"XAUTOCLAIM x g c 9 9": 0, "XAUTOCLAIM x g c 0 0 COUNT 3": BoundedAttempt, "XAUTOCLAIM x g c 0 0 justid COUNT 3": BoundedAttempt,
	} {
		args := bytes.Fields([]byte(line))
		if s := table.Lookup(args[0]); RouteOf(&s.WriteSize, args, 2) != want {
			t.Errorf("%s does not take route %d", line, want)
		}
	}
}

func TestMayExceedLimits(t *testing.T) {
	table := command.NewTable(command.Families()...)
	for line, want := range map[string]bool{
		"HGETALL h": false, "LRANGE l 0 -1": false, "SINTER a b": false, "SINTER" + strings.Repeat(" a", combinedKeysMax): true,
		"SRANDMEMBER s": false, "SRANDMEMBER s 1000": false, "SRANDMEMBER s -10": false, "SRANDMEMBER s -11": true,
		"SCAN 123456789 COUNT 1000": false, "SCAN 0 COUNT 1001": true, "SSCAN s 123456789 COUNT 5000": false,
		"SSCAN s 0 MATCH " + strings.Repeat("*", patternBytesMax+1): true, "KEYS *": true, "SORT_RO l": true, "EVAL_RO x 0": true,
		"HISTORY k": false,
	} {
		args := bytes.Fields([]byte(line))
		if got := MayExceedLimits(table.Lookup(args[0]), args, 10); got != want {
			t.Errorf("%.40s: %v, want %v", line, got, want)
		}
	}
}

func TestTimeLimit(t *testing.T) {
	for flags, want := range map[string]time.Duration{
		"": 28 * time.Second, "--request-time-max 50": 50 * time.Millisecond, "--script-steps-max 200000000": 28 * time.Second,
		"--request-steps-max 2000000000": 100 * time.Second, "--script-steps-max 9223372036854775807": math.MaxInt64 / 50 * 50,
	} {
		set, _, err := conf.Load(strings.Fields(flags), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := TimeLimit(set.View()); got != want {
			t.Errorf("%q: %s, want %s", flags, got, want)
		}
	}
}

func TestReadsThatMayExceedLimits(t *testing.T) {
	table := command.NewTable(command.Families()...)
	for line, want := range map[string]bool{
		"JSON.GET d $.a": false, "JSON.GET d $..a": true, "JSON.GET d $[0,0]": true, "JSON.GET d INDENT x": true,
		"JSON.MGET a,b c,d $.a": false, "JSON.MGET a b $..a": true,
		"JSON.GET d" + strings.Repeat(" $.a", combinedKeysMax):          false,
		"JSON.GET d" + strings.Repeat(" $.a", combinedKeysMax+1):        true,
		"VSIM v ELE a FILTER " + strings.Repeat("x", patternBytesMax):   false,
		"VSIM v ELE a FILTER " + strings.Repeat("x", patternBytesMax+1): true,
		"KEYS *": true, "LCS a b": true, "GET a": false,
	} {
		args := bytes.Fields([]byte(line))
		if got := MayExceedLimits(table.Lookup(args[0]), args, 10); got != want {
			t.Errorf("MayExceedLimits(%.80s) = %v, want %v", line, got, want)
		}
	}
}
