package search

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
)

// TestWordsCountAsMemory: the words and tags of a text take many times its memory.
func TestWordsCountAsMemory(t *testing.T) {
	const count = 100_000
	for _, c := range [][2]string{{"t TEXT", "fox"}, {"t TAG CASESENSITIVE", "@t:{fox}"}} {
		m := &memory{documents: map[string][]string{"k": {"t", strings.Repeat("b,", count)}}}
		r, err := ParseRequest(newIndex(t, "SCHEMA "+c[0]), requestArguments(c[1]), &memory{})
		if err != nil {
			t.Fatal(err)
		}
		if r.Run(m); m.bytes < count*sliceBytes {
			t.Errorf("%s: only %d bytes were reserved", c[0], m.bytes)
		}
	}
}

// TestStepsCountLongValues: each use of a long value is charged, or a pipeline could take hours
// within its budget.
func TestStepsCountLongValues(t *testing.T) {
	const uses, size = 200, 20_000
	x, text := newIndex(t, "SCHEMA t TAG"), strings.Repeat("x", size)
	for _, steps := range []string{
		"GROUPBY 0" + strings.Repeat(" REDUCE COUNT_DISTINCT 1 @t", uses),
		fmt.Sprint("GROUPBY ", uses, strings.Repeat(" @t", uses)),
		fmt.Sprint("SORTBY ", uses, strings.Repeat(" @t", uses)),
	} {
		m := &memory{documents: map[string][]string{"a": {"t", text}, "b": {"t", text}}}
		g, err := ParseAggregation(x, requestArguments("* ; "+steps), &memory{})
		if err == nil {
			_, err = g.Run(m)
		}
		if err != nil || m.steps < uses*size/bytesPerStep {
			t.Errorf("%.40s: %d steps, %v", steps, m.steps, err)
		}
	}
}

// TestSplitWithManySeparators would take minutes if each character were compared with all of them.
func TestSplitWithManySeparators(t *testing.T) {
	const n = 1 << 20
	got := split([]Value{textValue(strings.Repeat("é", n) + "a,b"), textValue(strings.Repeat("è", n) + ","),
		textValue(strings.Repeat("è", n) + "é")})
	if text := rowText([]Property{{"s", got}}); text != "(s=a+b)" {
		t.Errorf("got %.40s", text)
	}
}

// heapBytes returns the memory that is in use.
func heapBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// series joins n texts with spaces. %d in the pattern stands for a number.
func series(pattern string, n int) (text string) {
	for i := range n {
		text += strings.ReplaceAll(pattern, "%d", fmt.Sprint(i)) + " "
	}
	return text
}

// longPath takes about a megabyte when it is parsed.
var longPath = "$[?(" + strings.Repeat("@||", 6000) + "@)]"

// sampledMemory measures the heap after each document.
type sampledMemory struct {
	memory
	peak int
}

func (m *sampledMemory) Walk(prefix string, names []string, visit func([]byte, [][]byte)) {
	m.memory.Walk(prefix, names, func(key []byte, values [][]byte) {
		visit(key, values)
		m.peak = max(m.peak, heapBytes())
	})
}

// TestMemoryIsReserved multiplies the dimensions of definitions, requests and documents. Each case
// takes far more memory than its text, and must have reserved most of it.
func TestMemoryIsReserved(t *testing.T) {
	const slack = 1 << 20
	list := func(item string) string { return `{"a":[` + strings.Repeat(item+",", 5000) + item + `]}` }
	for _, c := range []struct{ schema, steps, document string }{
		{series(longPath+" AS f%d TAG", 8), "", `{}`},
		{"$.a AS a TAG", "LOAD 24 " + series(longPath+" AS f%d", 8), `{}`},
		{"$.a AS a TAG", series("FILTER "+strings.Repeat("1||", 5000)+"1", 30), `{}`},
		{series("$.a AS f%d NUMERIC", 200), "", list("1")},
		{series("$.a AS f%d TAG", 100), "", list(`""`)},
		{series("$.a AS f%d TAG", 100), "", `{"a":"` + strings.Repeat("x", 100_000) + `\n"}`},
	} {
		m, args := &sampledMemory{memory: memory{documents: map[string][]string{"k": {c.document}}}}, requestArguments("* ; "+c.steps)
		before := heapBytes()
		x := newIndex(t, "ON JSON SCHEMA "+c.schema)
		if used := heapBytes() - before; used > slack {
			t.Errorf("%.40s: the definition takes %d bytes before any request", c.schema, used)
		}
		g, err := ParseAggregation(x, args, m)
		if err == nil {
			_, err = g.Run(m)
		}
		if used := max(m.peak, heapBytes()) - before; err != nil || used < 4*slack || used > m.bytes*3/2+slack {
			t.Errorf("%.40s, %.40s: %d bytes are used and %d reserved: %v", c.schema, c.steps, used, m.bytes, err)
		}
		runtime.KeepAlive(g)
	}
}

// TestCursorKeepsOnlyItsRows: a substring must not keep its whole text in memory.
func TestCursorKeepsOnlyItsRows(t *testing.T) {
	x, m := newIndex(t, "SCHEMA n NUMERIC"), &memory{documents: map[string][]string{}}
	text := "a," + strings.Repeat(" ", 100_000)
	for i := range 100 {
		m.documents[fmt.Sprint(i)] = []string{"t", text}
	}
	for _, excerpt := range []string{"substr(@t,0,1)", "split(@t)"} {
		cursors, before := Cursors{Now: func() time.Duration { return 0 }, Random: func() uint64 { return 1 << 20 }}, heapBytes()
		g, err := ParseAggregation(x, requestArguments("* ; LOAD 1 t APPLY "+excerpt+" AS t WITHCURSOR COUNT 1"), m)
		if err != nil {
			t.Fatal(err)
		}
		rows, _ := g.Run(m)
		_, id := cursors.Open(x, g.Paging, rows)
		if used := heapBytes() - before; used > 1<<20 || cursors.Index(id) == nil {
			t.Errorf("%s: cursor %d keeps %d bytes", excerpt, id, used)
		}
	}
}

// TestBuildingTakesLittleMemory has only distinct words, whose dictionary is many times as large as
// their segment.
func TestBuildingTakesLittleMemory(t *testing.T) {
	const indexBytesMax = 64 << 20
	x, before := newIndex(t, "SCHEMA t TEXT NOSTEM"), heapBytes()
	b := NewBuilder(x, indexBytesMax)
	for i := range 400 {
		var text []byte
		for j := range 1000 {
			text = fmt.Appendf(text, "%d ", 1000*i+j)
		}
		b.Add(fmt.Append(nil, i), [][]byte{text}, 0)
	}
	if extra := heapBytes() - before - int(b.Bytes()); extra > indexBytesMax/16 {
		t.Errorf("the builder takes %d bytes in addition to its segments", extra)
	}
	for _, p := range (Inverted{}).Update(nil, b).parts {
		if p.bytes > indexBytesMax/16 {
			t.Errorf("a merge has made a segment of %d bytes", p.bytes)
		}
	}
}
