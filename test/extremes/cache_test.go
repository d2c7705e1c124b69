package extremes

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestIndexKeepsMemoryRule builds an index in a cache, and keeps writing. The process must stay
// within the rule of docs/cache.md, and an index that is given up must not have evicted keys.
func TestIndexKeepsMemoryRule(t *testing.T) {
	if !*long {
		t.Skip("it writes gigabytes: use -long")
	}
	const vectorField = "v VECTOR FLAT 6 TYPE INT8 DIM 4096 DISTANCE_METRIC COSINE"
	for _, c := range []struct {
		name, schema          string
		memoryMB, dataMB      int64 // maxmemory and max-data-size
		documents, vocabulary int
		words                 int // of a document; each takes 8 bytes
	}{
		{"full cache of texts", "v TEXT", 256, 0, 140_000, 50_000, 250},
		{"full cache of vectors", vectorField, 256, 0, 80_000, 1 << 28, 512},
		{"distinct words on disk", "v TEXT NOSTEM", 64, 4096, 3000, 1 << 28, 12_000},
		{"vectors on disk", vectorField, 32, 1024, 30_000, 1 << 28, 512},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, r := start(t, "--maxmemory", fmt.Sprint(c.memoryMB<<20), "--max-data-size", fmt.Sprint(c.dataMB<<20), "--maxmemory-policy",
				"allkeys-lru"), rand.New(rand.NewPCG(1, 2))
			write := func(prefix string) {
				var batch [][]string
				for i := range c.documents {
					text := make([]byte, 0, 8*c.words)
					for range c.words {
						text = append(strconv.AppendInt(text, int64(1<<24+r.IntN(c.vocabulary)%(15<<24)), 16), ' ')
					}
					batch = append(batch, []string{"HSET", prefix + strconv.Itoa(i), "v", string(text)})
					if len(batch)*len(text) > 200<<10 {
						n.do(batch...)
						batch = nil
					}
				}
			}
			write("a")
			keys, withoutIndex := n.do([]string{"DBSIZE"}), n.peak()
			if said := n.do(strings.Fields("FT.CREATE i SCHEMA " + c.schema)); !strings.Contains(said, "OK") {
				t.Fatal(said)
			}
			n.awaitIndexes()
			if c.dataMB == 0 {
				write("b")
			} else if left := n.do([]string{"DBSIZE"}); left != keys {
				t.Errorf("of %s keys, %s are left", keys, left)
			}
			t.Logf("%d MB at most, and %d MB before the index", n.peak()>>20, withoutIndex>>20)
			if rule := (c.memoryMB*115/100 + 80) << 20; n.peak() > max(rule, withoutIndex)*110/100 { // peaks vary from run to run
				t.Errorf("the node took %d MB, and the rule allows %d MB", n.peak()>>20, rule>>20)
			}
		})
	}
}

// awaitIndexes returns when all indexes are built or given up.
func (n *node) awaitIndexes() {
	for deadline, tick := time.Now().Add(3*requestIn), time.Tick(5*lookEvery); ; <-tick {
		info, err := memoryInfo(n.s.Addr)
		if err != nil || time.Now().After(deadline) {
			n.t.Fatalf("the indexes were not built: %v", err)
		}
		if info["search_indexes_building"] == 0 {
			return
		}
	}
}
