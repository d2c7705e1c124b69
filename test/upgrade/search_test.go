package upgrade

import (
	"strings"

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

// checkSearch checks that all members find the documents of a new index.
func (g *group) checkSearch() {
	g.t.Helper()
	g.expect(g.Nodes[1], "HSET|book:1|title|Emma", "(integer)")
	g.expect(g.Nodes[0], "FT.CREATE|upgraded|PREFIX|1|book:|SCHEMA|title|TEXT", "OK")
	for _, n := range g.Nodes {
		g.expect(n, "FT.SEARCH|upgraded|emma|NOCONTENT", `"book:1"`)
	}
}
