package search

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestSyntax(t *testing.T) {
	x := newIndex(t, "SCHEMA t TEXT u TEXT INDEXEMPTY hidden TEXT NOINDEX g TAG n NUMERIC INDEXMISSING p GEO "+
		"v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
	m := newIndexedMemory(x, map[string][]string{
		"a": {"t", "red fox", "u", "green", "g", "x", "n", "1", "p", "13,52", "v", blob(1, 0)},
		"b": {"t", "fox big red", "u", "", "g", "x,y", "n", "2", "p", "2,48", "v", blob(0, 1)},
		"c": {"t", "it's the owl's", "g", "A", "n", "-3"},
		"d": {"t", "order-17", "g", "New York"},
		"e": {"t", `order-18 e\-mail`, "g", "a@b.c"},
		"f": {"t", `\-5 3.5`, "g", "-1"},
	})
	params := []string{"PARAMS", "12", "v", blob(1, 0), "word", "re", "stop", "the", "pattern", "o?l", "tag", "new york", "two", "2"}
	lines, err := os.ReadFile("testdata/syntax.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(lines)) {
		columns := strings.Split(line, "→")
		for dialect := 1; dialect <= 4 && len(columns) > 1; dialect++ {
			query, lacksParams := strings.CutSuffix(strings.TrimSpace(columns[0]), " ; without PARAMS")
			args := []string{query, "DIALECT", fmt.Sprint(dialect)}
			if !lacksParams {
				args = append(args, params...)
			}
			got, want := m.keysFound(t, argumentsOf(args...)), strings.TrimSpace(columns[min(dialect, len(columns)-1)])
			if text, isError := strings.CutPrefix(want, "! "); got != want && !(isError && strings.Contains(got, text)) {
				t.Errorf("%s in dialect %d gives %s, want %s", query, dialect, got, want)
			}
		}
	}
}

// keysFound returns the sorted keys that a search finds with and without the Inverted, or its
// error.
func (m *indexedMemory) keysFound(t *testing.T, args [][]byte) string {
	m.compare(t, args)
	r, err := ParseRequest(m.index, args, m)
	if err != nil {
		return err.Error()
	}
	var keys []string
	_, results := r.Run(m)
	for _, result := range results {
		keys = append(keys, string(result.Key))
	}
	slices.Sort(keys)
	return cmp.Or(strings.Join(keys, " "), "-")
}
