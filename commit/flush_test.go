package commit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// A write after the flush of a full cache must get memory for its steps. If it only visits the
// flushed keys, the excess grows, and the next writes take ever more steps until all are visited.
func TestFirstWriteAfterFlushFreesMemory(t *testing.T) {
	const keys, written = 10_000, 4000
	for _, line := range []string{
		"SET @ " + strings.Repeat("x", 100), "HSET @ a 1 b 2", "HSET @ a " + strings.Repeat("x", 100), "SADD @ a b", "ZADD @ 1 a 2 b",
		"SET @ 1", "RPUSH @ a b", "XADD @ * a 1", "JSON.SET @ . [1,2,3]", "BF.ADD @ a", "VADD @ VALUES 2 1 2 a",
	} {
		t.Run(strings.Fields(line)[0], func(t *testing.T) {
			t.Parallel()
			w := startWriter(t, "--maxmemory 1gb --maxmemory-policy allkeys-lru")
			w.ask(sm.SemanticsCommand, fmt.Sprint(sm.NewestSemantics))
			for i := range keys {
				w.Submit(0, simulate.Args(strings.Fields(strings.Replace(line, "@", fmt.Sprint(i), 1))...), nil)
			}
			if got := w.ask("DBSIZE"); !strings.Contains(got, fmt.Sprint(keys)) {
				t.Fatalf("DBSIZE = %q", got)
			}
			w.ask("FLUSHALL", "ASYNC")
			w.set("first", 1) // compaction can pass a flush only if a revision follows it
			before, _ := w.memory()
			w.change("maxmemory", fmt.Sprint(before.Size()))
			w.set("page", written)
			if after, _ := w.memory(); after.Size() > before.Size() {
				t.Errorf("a write of %d bytes takes the cache %d bytes above its limit", written, after.Size()-before.Size())
			}
		})
	}
}
