package upgrade

import (
	"strings"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/cluster"
)

func (g *group) expect(n *cluster.Node, line, want string) {
	g.t.Helper()
	c := g.dial(n)
	defer c.Close()
	if got := c.do(strings.Split(line, "|")...).String(); !strings.Contains(got, want) {
		g.t.Errorf("%s answers %s with %s, want %s", n.Name, line, got, want)
	}
}

// checkSearchRefused checks that a new member refuses search while a member does not have it.
func (g *group) checkSearchRefused(n *cluster.Node) {
	g.t.Helper()
	if g.from.Semantics >= uint64(keyspace.SemanticsOfRelease4) {
		return
	}
	for _, line := range []string{"FT.CREATE|books|SCHEMA|title|TEXT", "FT.SEARCH|books|*", "FT.DROPINDEX|books|DD", "FT._LIST"} {
		g.expect(n, line, "is in force when all members")
	}
	g.expect(n, "EVAL_RO|return redis.call('FT._LIST')|0", "Unknown Redis command")
	g.expect(n, "EVAL|#!lua flags=no-writes\nreturn 'stored in the old way'|0", "stored in the old way")
	g.compare("after search was refused")
}

// checkSearch checks that all members find the documents of a new index.
func (g *group) checkSearch() {
	g.t.Helper()
	g.expect(g.Nodes[1], "HSET|book:1|title|Emma", "(integer)")
	g.expect(g.Nodes[0], "FT.CREATE|upgraded|PREFIX|1|book:|SCHEMA|title|TEXT", "OK")
	for _, n := range g.Nodes {
		g.expect(n, "FT.SEARCH|upgraded|emma|NOCONTENT", `"book:1"`)
	}
}
