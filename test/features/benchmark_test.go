package features

import (
	"encoding/csv"
	"strconv"
	"strings"
	"testing"
)

const requests = 1000 // of each test of redis-benchmark

// benchmarkRows begin the rows of the tests that redis-benchmark runs by default.
var benchmarkRows = []string{
	"PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "LPUSH", "RPUSH", "LPOP", "RPOP", "SADD", "HSET", "SPOP", "ZADD", "ZPOPMIN",
	"LRANGE_100", "LRANGE_300", "LRANGE_500", "LRANGE_600", "MSET",
}

// TestBenchmark runs redis-benchmark with all its tests. It ends itself at the first error reply.
func TestBenchmark(t *testing.T) {
	s := startFor(t, "redis-benchmark")
	for _, more := range [][]string{{}, {"-P", "16", "-r", "1000"}, {"-3", "-c", "5"}, {"--threads", "2", "-k", "1"}} {
		args := append([]string{"-n", strconv.Itoa(requests), "-c", "20", "--csv"}, more...)
		out := s.run("redis-benchmark", "", args...)
		if strings.Contains(out, "WARNING") {
			t.Errorf("redis-benchmark %q:\n%s", args, out)
		}
		table, err := csv.NewReader(strings.NewReader(out[max(strings.Index(out, `"test"`), 0):])).ReadAll()
		if err != nil {
			t.Fatalf("redis-benchmark %q: %v\n%s", args, err, out)
		}
		for _, row := range benchmarkRows {
			if !measured(table, row) {
				t.Errorf("redis-benchmark %q has no row %s with a rate:\n%s", args, row, out)
			}
		}
	}
	// The effects are there: INCR used a single counter, except in the runs with -r, which use
	// many.
	if n := s.do("GET", "counter:__rand_int__").Text; n != strconv.Itoa(3*requests) {
		t.Errorf("the counter stands at %s, want %d", n, 3*requests)
	}
	if n := s.do("HLEN", "myhash").Int; n < 2 {
		t.Errorf("HLEN myhash = %d", n)
	}
}

func measured(table [][]string, name string) bool {
	for _, row := range table {
		if row[0] == name || strings.HasPrefix(row[0], name+" ") {
			if rate, err := strconv.ParseFloat(row[1], 64); err == nil && rate > 0 {
				return true
			}
		}
	}
	return false
}
