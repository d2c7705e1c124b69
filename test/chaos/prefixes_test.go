package chaos

import (
	"fmt"
	"strconv"
	"testing"
	"time"
)

const (
	prefixKeys  = 5
	prefixPause = 10 * time.Millisecond
)

// prefixes has each client write a few keys at once, delete them with DELPREFIX, and count them.
// There are always all or none, and none after an acknowledged deletion.
func prefixes() workload {
	return workload{name: "prefixes", clientsPerNode: 1, run: usePrefix, check: checkPrefixes}
}

func usePrefix(tr *harness, h *history, c *client) {
	for n := 0; tr.running(); n++ {
		prefix := tr.key("prefix", c.id, n) + ":"
		write, count := []string{"MSET"}, []string{"EXISTS"}
		for i := range prefixKeys {
			key := prefix + strconv.Itoa(i)
			write, count = append(write, key, "v"), append(count, key)
		}
		written := tr.ask(h, c, "MSET", write).ok()
		kind := kindCountPrefix
		if tr.ask(h, c, "DELPREFIX", []string{"DELPREFIX", prefix}).ok() && written {
			kind = kindCountDeleted
		}
		tr.ask(h, c, kind, count)
		tr.wait(prefixPause)
	}
}

const (
	kindCountPrefix  = "EXISTS of a prefix"
	kindCountDeleted = "EXISTS after DELPREFIX"
)

func checkPrefixes(ops []op) (wrong []string) {
	for _, o := range ops {
		if n := o.reply.Int; o.ok() && n != 0 && (n != prefixKeys || o.kind == kindCountDeleted) {
			wrong = append(wrong, fmt.Sprintf("%d of %d keys: %s", n, prefixKeys, o))
		}
	}
	return wrong
}

func TestPrefixChecker(t *testing.T) {
	ops := parseHistory(t, "0 1 1 DELPREFIX p = (5)\n2 3 1 DELPREFIX q = (4)\n4 5 1 EXISTS p = (5)")
	ops[2].kind = kindCountDeleted
	if wrong := checkPrefixes(ops); len(wrong) != 2 {
		t.Errorf("said %v, want a partial deletion and a lost one", wrong)
	}
}
