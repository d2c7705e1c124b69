package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestLongWritesEvictInTheirBatch(t *testing.T) {
	t.Parallel()
	n := startWithLowThreshold(t, "--maxmemory", "4mb", "--maxmemory-policy", "allkeys-lru")
	c, w := n.dial(t), n.dial(t)
	for i := range 16 {
		w.Send([]string{"SET", "MSET"}[i%2], fmt.Sprint("k", i), strings.Repeat("x", 500<<10))
		w.Expect("+ OK")
		if evicted := c.Field("stats", "evicted_keys"); int64(i+1)-evicted > 11 {
			t.Fatalf("%d keys of 500 kB were written, and only %d evicted", i+1, evicted)
		}
	}
	if jobs := n.largeWriteRunner.JobsRunInBackground.Load(); jobs > 0 {
		t.Errorf("%d writes ran in the background, where nothing is evicted for them", jobs)
	}
}

// The result of each request does not fit next to its input, but the data shrinks.
func TestLargeResultEvictsNothingForItsParts(t *testing.T) {
	t.Parallel()
	n := startWithLowThreshold(t, "--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru")
	c, w := n.dial(t), n.dial(t)
	c.Want("SET other v", "OK")
	for i := range 12 {
		w.Send(append([]string{"RPUSH", "l"}, slices.Repeat([]string{strings.Repeat("x", 1000)}, 500)...)...)
		w.Expect(fmt.Sprint(": ", 500*(i+1)))
	}
	c.Want("SORT l BY nosort LIMIT 0 5000 STORE l", "(integer) 5000")
	c.Want("EXISTS l other", "(integer) 2")
	if evicted := c.Field("stats", "evicted_keys"); evicted > 0 {
		t.Errorf("%d keys were evicted", evicted)
	}
}

func TestLargeRequestOverLimitLeavesNothing(t *testing.T) {
	t.Parallel()
	for _, limit := range []struct{ directive, value, work string }{
		{"max-result-size", "1mb", "for i=1,5000 do redis.call('SADD','s',i) end"},
		{"script-steps-max", "1000000", "while true do end"},
		{"script-memory-max", "16mb", "local t={} for i=1,100 do t[i]=string.rep('x',1000000)..i end"},
		{"request-time-max", "50", "while true do end"},
	} {
		n := startWithLowThreshold(t, "--"+limit.directive, limit.value, "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru")
		c := n.dial(t)
		c.Want("SET n 1", "OK")
		c.Contains(`EVAL "for i=1,9 do redis.call('INCR','n') end redis.call('KEYS','*') `+limit.work+`" 0`, limit.directive)
		if err := n.writer.Tick(); err != nil { // it follows the job's last entry
			t.Fatal(err)
		}
		n.machine.RLock()
		if n.machine.Space().AnyLocked(n.machine.LogTime()) {
			t.Errorf("%s: the database stays locked", limit.directive)
		}
		n.machine.RUnlock()
		c.Want("INCR n", "(integer) 2")
		c.Want("DBSIZE", "(integer) 1")
	}
}

func TestBlockingPopOverLimitTakesNothing(t *testing.T) {
	t.Parallel()
	c := startWithLowThreshold(t).dial(t)
	c.Want(`EVAL "for i=1,3000 do redis.call('ZADD','z',i,i) end" 0`, "(nil)")
	c.Want("CONFIG SET max-result-size 1mb", "OK")
	c.Contains("BZMPOP 0 1 z MIN COUNT 1500", "max-result-size")
	c.Contains("ZPOPMIN z 1500", "max-result-size")
	c.Want("ZCARD z", "(integer) 3000")
}
