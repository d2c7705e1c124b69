package differential

import (
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// IDs are few and small, so that they collide. None depends on the clock.
var streamCommands = []command{
	{line: "XADD stream newid ( field little )+", weight: 30},
	{line: "XADD stream { NOMKSTREAM | MAXLEN [ '= ] count | MINID [ '= ] entryid } newid ( field little )+", weight: 8},
	{line: "XDEL stream entryid+", weight: 6},
	{line: "XTRIM stream ( MAXLEN [ '= ] count | MINID [ '= ] entryid )", weight: 2},
	{line: "XLEN stream"},
	{line: "XRANGE stream rangeid rangeid [ COUNT count ]", weight: 8},
	{line: "XREVRANGE stream rangeid rangeid [ COUNT count ]", weight: 6},
	{line: "XREAD { COUNT count } STREAMS stream readid", weight: 6},
	{line: "XREAD { COUNT count } STREAMS stream stream readid readid", weight: 2},
	{line: "XSETID stream entryid { ENTRIESADDED reads | MAXDELETEDID entryid }", weight: 1},
	{line: "XGROUP CREATE stream group readid { MKSTREAM | ENTRIESREAD reads }", weight: 10},
	{line: "XGROUP SETID stream group readid [ ENTRIESREAD reads ]", weight: 2},
	{line: "XGROUP DESTROY stream group", weight: 1},
	{line: "XGROUP CREATECONSUMER stream group consumer", weight: 1},
	{line: "XGROUP DELCONSUMER stream group consumer", weight: 1},
	{line: "XREADGROUP GROUP group consumer { COUNT count | NOACK } STREAMS stream groupid", weight: 24},
	{line: "XACK stream group entryid+", weight: 10},
	{line: "XPENDING stream group", weight: 8},
	{line: "XPENDING stream group [ IDLE 0 ] rangeid rangeid count [ consumer ]", comparison: near, weight: 8},
	{line: "XCLAIM stream group consumer 0 entryid+ { IDLE 1000 | RETRYCOUNT count | FORCE | JUSTID | LASTID entryid }", weight: 10},
	{line: "XAUTOCLAIM stream group consumer 0 rangeid { COUNT count | JUSTID }", weight: 6},
	{line: "XINFO GROUPS stream", weight: 4},
	{line: "XINFO STREAM stream", weight: 4},
	{line: "DEL stream", weight: 1},
	{line: "COPY stream stream [ REPLACE ]", weight: 1},
	{line: "DUMP stream", comparison: exchange, weight: 2},
}

func entryID(g *generator) string {
	if g.oneIn(30) {
		return g.one("x", "-", "0-0", "18446744073709551615-18446744073709551615", "5-x", "")
	}
	ms := strconv.Itoa(1 + g.IntN(4))
	if g.oneIn(3) {
		return ms
	}
	return ms + "-" + strconv.Itoa(g.IntN(12))
}

func newEntryID(g *generator) string {
	if g.oneIn(6) {
		return entryID(g)
	}
	return g.one("1-*", "1-*", "1-*", "2-*", "2-*", "3-*", "4-*")
}

func rangeID(g *generator) string {
	switch g.IntN(6) {
	case 0, 1:
		return "-"
	case 2, 3:
		return "+"
	case 4:
		return "(" + entryID(g)
	}
	return entryID(g)
}

// entryIDOr is an id, and mostly the word.
func entryIDOr(word string) func(g *generator) string {
	return func(g *generator) string {
		if g.oneIn(3) {
			return entryID(g)
		}
		return g.one(word, word, word, "0")
	}
}

// withoutFields is the reply of XINFO without the values of some fields.
func withoutFields(r wire.Reply, names ...string) wire.Reply {
	elems := r.Elems
	r.Elems = nil
	for i, e := range elems {
		masked := false
		for _, name := range names {
			masked = masked || i%2 == 1 && elems[i-1].Text == name
		}
		if !masked {
			r.Elems = append(r.Elems, withoutFields(e, names...))
		}
	}
	return r
}

// infoBut covers replies of XINFO that differ only in some fields.
func infoBut(names ...string) func(args []string, want, got wire.Reply) bool {
	return func(args []string, want, got wire.Reply) bool {
		return strings.EqualFold(args[0], "XINFO") && canon(withoutFields(want, names...)) == canon(withoutFields(got, names...))
	}
}

// withoutIdle is the reply of XREADGROUP with CLAIM without idle times, and with the entries
// sorted.
func withoutIdle(r wire.Reply) wire.Reply {
	r.Elems = slices.Clone(r.Elems)
	if len(r.Elems) == 4 && r.Elems[2].Kind == ':' {
		r.Elems[2] = number(0)
		return r
	}
	for i, e := range r.Elems {
		r.Elems[i] = withoutIdle(e)
	}
	slices.SortFunc(r.Elems, func(a, b wire.Reply) int { return strings.Compare(canon(a), canon(b)) })
	return r
}
