package command

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

// TestHLLLikeRedis compares replies and stored bytes of random HyperLogLogs with those of a real
// Redis. A count changes the bytes in Redis, which stores it there. So the counts are compared
// last, and are not left in the value.
func TestHLLLikeRedis(t *testing.T) {
	redis := startRedis(t)
	for seed := range uint64(6) {
		g := &hllGenerator{Rand: rand.New(rand.NewPCG(seed, 0))}
		s := newFixture(t)
		redis.Ask(t, "FLUSHALL")
		sparse := []string{"3000", "3000", "100", "0", "16000", "40"}[seed]
		redis.Ask(t, "CONFIG", "SET", "hll-sparse-max-bytes", sparse)
		if got := s.exec(Configure, "hll-sparse-max-bytes", sparse); got != "OK" {
			t.Fatal(got)
		}
		for i := range need.Count(400) {
			args := g.command()
			got, want := s.exec(args...), flatten(redis.Ask(t, args...))
			if got != want {
				t.Fatalf("seed %d, command %d: %.200q = %.200q, want %.200q", seed, i, args, got, want)
			}
			if got == string(errHLLCorrupted) { // Redis keeps what it had changed before it found the damage; here an error changes nothing
				s.exec("DEL", "a", "b", "c")
				redis.Ask(t, "DEL", "a", "b", "c")
			}
			for _, key := range []string{"a", "b", "c"} {
				if got, want := s.exec("GET", key), flatten(redis.Ask(t, "GET", key)); got != want {
					t.Fatalf("seed %d, command %d: after %.200q %s is\n%q, want\n%q", seed, i, args, key, got, want)
				}
			}
			for _, args := range [][]string{{"PFCOUNT", "a", "b", "c"}, {"PFCOUNT", "c", "none"}, {"TTL", "a"}} {
				if got, want := s.exec(args...), flatten(redis.Ask(t, args...)); got != want {
					t.Fatalf("seed %d, command %d: %q = %q, want %q", seed, i, args, got, want)
				}
			}
			if copied := redis.Ask(t, "COPY", "b", "copy", "REPLACE"); copied.Text == "1" {
				if got, want := s.exec("PFCOUNT", "b"), flatten(redis.Ask(t, "PFCOUNT", "copy")); got != want {
					t.Fatalf("seed %d, command %d: PFCOUNT = %q, want %q", seed, i, got, want)
				}
			}
		}
	}
}

// hllGenerator makes commands on three keys; few of them break something.
type hllGenerator struct {
	*rand.Rand
	broken int
}

func (g *hllGenerator) key() string { return string(rune('a' + g.IntN(3))) }

func (g *hllGenerator) command() []string {
	switch g.IntN(16) {
	case 0:
		return []string{"PFADD", g.key()}
	case 1, 2:
		return []string{"PFMERGE", g.key(), g.key(), g.key()}[:2+g.IntN(3)]
	case 3:
		return []string{"PFDEBUG", []string{"ENCODING", "decode", "GETREG", "TODENSE", "nosuch"}[g.IntN(5)], g.key()}
	case 4:
		return []string{"DEL", g.key()}
	case 5:
		if g.broken++; g.broken%3 == 0 {
			return []string{"SETRANGE", g.key(), strconv.Itoa(g.IntN(60)), string(rune(g.IntN(128)))}
		}
	case 6:
		return []string{"SET", g.key(), "HYLL\x01\x00\x00\x00" + "\x05\x00\x00\x00\x00\x00\x00" + string(rune(g.IntN(2)*127)) + "\x7f\xff"}
	}
	args := []string{"PFADD", g.key()}
	for range []int{1, 3, 20, 700}[g.IntN(4)] {
		args = append(args, fmt.Sprint(g.IntN(20000)))
	}
	return args
}

// exec runs one command of any bytes as a request of its own and returns its reply as do does.
func (f *fixture) exec(args ...string) string {
	f.t.Helper()
	b := f.store.Begin()
	f.store.Lock()
	tx := f.space.Begin(b, f.now, 1)
	var raw [][]byte
	for _, arg := range args {
		raw = append(raw, []byte(arg))
	}
	reply := flat(slices.Clone(f.run(tx, raw)))
	tx.Commit()
	f.store.Unlock()
	if err := b.Commit(f.store.Applied() + 1); err != nil {
		f.t.Fatal(err)
	}
	return reply
}
