package search

import (
	"fmt"
	"strings"
	"testing"
)

// TestWordsCountAsMemory: the words and tags of a text take many times its memory.
func TestWordsCountAsMemory(t *testing.T) {
	const count = 100_000
	for _, c := range [][2]string{{"t TEXT", "fox"}, {"t TAG CASESENSITIVE", "@t:{fox}"}} {
		m := &memory{documents: map[string][]string{"k": {"t", strings.Repeat("b,", count)}}}
		r, err := ParseRequest(newIndex(t, "SCHEMA "+c[0]), requestArguments(c[1]))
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
		g, err := ParseAggregation(x, requestArguments("* ; "+steps))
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
