package sm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
)

// randomGolden is the state after randomGoldenLog at each semantics version up to that of release
// 0.3.0. It never changes.
var randomGolden = []string{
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
}

// TestGoldenRandom also covers the semantics versions between two releases, at which development
// builds have written logs.
func TestGoldenRandom(t *testing.T) {
	t.Parallel()
	for i, want := range randomGolden {
		if testing.Short() && i < len(randomGolden)-1 {
			continue
		}
		version := uint64(keyspace.SemanticsFirst) + uint64(i)
		r := newReplica(t)
		r.apply(randomGoldenLog(t, version))
		if got := r.summary(); got != want {
			t.Errorf("at semantics version %d the log leads to\n%s, want\n%s", version, got, want)
		}
	}
}

// randomGoldenLog is random commands of all types, and leases of all kinds, some of which expire.
func randomGoldenLog(t *testing.T, version uint64) []entry {
	g := newGoldenGrammar(t, rand.New(rand.NewPCG(2026, 11)))
	var log []request
	for i := range 40 {
		log = append(log, g.log(50)...)
		id := fmt.Sprint(i%7 + 1)
		for _, line := range []string{
			"LEASE GRANT 700 ID " + id, "SET k1 v LEASE " + id, "LEASE ATTACH " + id + " h1", "LEASE KEEPALIVE " + fmt.Sprint(i%5+1),
			"LEASE TTL " + id + " KEYS",
			"GET k1", "LEASE DETACH h1", "SET k2 v NX LEASE " + fmt.Sprint(i%6+1), "LEASE REVOKE " + fmt.Sprint(i%9+1),
		} {
			log = append(log, request{now: g.now, ops: []op{{args: strings.Fields(line)}}})
			g.now += 97
		}
	}
	raise := request{now: log[0].now, ops: []op{{args: []string{SemanticsCommand, fmt.Sprint(version)}}}}
	return batches(append([]request{raise}, log...), one)
}
