package console

import "testing"

// withModuleTypes opens a JSON document, a Bloom filter and a vector set, each with its history.
func withModuleTypes(t *testing.T, b *browser, command string) {
	n := start(t, command, "ams-1")
	c := n.dial(t)
	c.do("JSON.SET", "order", "$", `{"state":"new"}`)
	c.do("JSON.SET", "order", "$.state", `"paid"`)
	c.do("BF.MADD", "visited", "a", "b")
	c.do("BF.ADD", "visited", "c")
	c.do("VADD", "films", "VALUES", "2", "1", "0", "alien", "SETATTR", "horror")
	c.do("VADD", "films", "VALUES", "2", "0", "1", "amelie")
	c.do("VSETATTR", "films", "alien", attack)
	b.resize(widths[0], false)
	b.visit(n.console + "#keys")
	for _, shown := range [][]string{
		{"order", `"state": "paid"`, `{"state":"new"} → {"state":"paid"}`},
		{"visited", "MBbloom--, 3 items", "Number of items inserted"},
		{"films", "vectorset, 2 members", "amelie", "alien horror → <img"},
	} {
		b.awaitDrawn()
		b.click(link(shown[0]))
		for _, text := range shown[1:] {
			b.sees(text)
		}
		b.shot(shown[0], widths[0])
	}
}
