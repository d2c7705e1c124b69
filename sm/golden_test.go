package sm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
)

// golden is what goldenLog comes to at each semantics version, the first release in front. A new version gets a line of its own; no other line changes with it.
var golden = []string{
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain 5905b4fe100cf120, content at 1141 6067d6369697a08c",
	"revision 1141, log time 136423, chain c2ef76f73e93ed55, content at 1141 59f7d4e4469d68ac",
	"revision 1141, log time 136423, chain c2ef76f73e93ed55, content at 1141 59f7d4e4469d68ac",
	"revision 1141, log time 136423, chain c2ef76f73e93ed55, content at 1141 59f7d4e4469d68ac",
	"revision 1141, log time 136423, chain c2ef76f73e93ed55, content at 1141 59f7d4e4469d68ac",
	"revision 1141, log time 136423, chain c2ef76f73e93ed55, content at 1141 59f7d4e4469d68ac",
	"revision 1141, log time 136423, chain c2ef76f73e93ed55, content at 1141 59f7d4e4469d68ac",
}

// TestGolden: a log means the same to every version of the program. A member that restarts with a newer one applies again what it had
// not flushed, and the others, which have it from the older, must hold the same. So if this fails without the grammar having been changed, apply
// does something else than before: ask whether a new semantics version is in force (keyspace/semantics.go), and do that only from there on.
func TestGolden(t *testing.T) {
	if versions := int(keyspace.SemanticsNewest - keyspace.SemanticsFirst + 1); len(golden) != versions {
		t.Fatalf("%d lines for %d semantics versions", len(golden), versions)
	}
	for i, want := range golden {
		if testing.Short() && i < len(golden)-1 {
			continue // with the race detector one version is enough
		}
		version := int(keyspace.SemanticsFirst) + i
		log := goldenLog(t)
		log = append([]request{{now: log[0].now, ops: []op{{args: []string{SemanticsCommand, fmt.Sprint(version)}}}}}, log...)
		r := newReplica(t)
		r.apply(batches(log, one))
		if got := r.summary(); got != want {
			t.Errorf("at semantics version %d the log comes to\n%s, and came to\n%s", version, got, want)
		}
	}
}

// goldenLog is commands of all types and leases of all kinds, some of which fall due.
func goldenLog(t *testing.T) []request {
	g := newGrammar(t, rand.New(rand.NewPCG(2026, 11)))
	var log []request
	for i := range 40 {
		log = append(log, g.log(50)...)
		id := fmt.Sprint(i%7 + 1)
		for _, line := range []string{
			"LEASE GRANT 700 ID " + id, "SET k1 v LEASE " + id, "LEASE ATTACH " + id + " h1", "LEASE KEEPALIVE " + fmt.Sprint(i%5+1), "LEASE TTL " + id + " KEYS",
			"GET k1", "LEASE DETACH h1", "SET k2 v NX LEASE " + fmt.Sprint(i%6+1), "LEASE REVOKE " + fmt.Sprint(i%9+1),
		} {
			log = append(log, request{now: g.now, ops: []op{{args: strings.Fields(line)}}})
			g.now += 97
		}
	}
	return log
}
