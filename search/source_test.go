package search

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
)

// memory is a Source. A hash is a list of fields and values, and a JSON document is its text.
type memory struct {
	documents    map[string][]string
	steps, bytes int
}

// overLimit is the panic of a search that takes too much of a memory.
type overLimit struct{}

func (m *memory) Charge(steps int) {
	if m.steps += steps; m.steps > 100_000_000 {
		panic(overLimit{})
	}
}

func (m *memory) Reserve(bytes int) {
	if m.bytes += bytes; m.bytes > 100<<20 {
		panic(overLimit{})
	}
}

func (m *memory) Walk(prefix string, names []string, visit func([]byte, [][]byte)) {
	for _, key := range slices.Sorted(maps.Keys(m.documents)) {
		if strings.HasPrefix(key, prefix) {
			m.Load([][]byte{[]byte(key)}, names, visit)
		}
	}
}

func (m *memory) Load(keys [][]byte, names []string, visit func([]byte, [][]byte)) {
	for _, key := range keys {
		key, stored := slices.Clone(key), m.documents[string(key)]
		values := argumentsOf(stored...)
		if names != nil && len(stored) > 1 {
			values = make([][]byte, len(names))
			for pair := range slices.Chunk(stored, 2) {
				for i := range names {
					if names[i] == pair[0] {
						values[i] = []byte(pair[1])
					}
				}
			}
		}
		visit(key, values)
		for _, b := range append(values, key) { // nothing may keep them
			clear(b)
		}
	}
}

func argumentsOf(words ...string) (list [][]byte) {
	for _, word := range words {
		list = append(list, []byte(word))
	}
	return list
}

func blob(components ...float32) string {
	var b []byte
	for _, c := range components {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(c))
	}
	return string(b)
}

// newIndex parses a definition, and returns it as it comes back from storage.
func newIndex(t testing.TB, definition string) *Index {
	t.Helper()
	x, err := ParseIndex("i", argumentsOf(strings.Fields(definition)...))
	if err == nil {
		x, err = Decode("i", x.Encode())
	}
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// requestArguments splits "query ; options". In the options, · stands for a space, and the
// parameter v is a vector.
func requestArguments(request string) [][]byte {
	query, options, _ := strings.Cut(request, " ; ")
	words := []string{query, "DIALECT", "2", "PARAMS", "8", "v", blob(1, 0), "word", "Emma", "year", "1815", "tag", "a|b}"}
	for option := range strings.FieldsSeq(options) {
		words = append(words, strings.ReplaceAll(option, "·", " "))
	}
	return argumentsOf(words...)
}

// searchText returns "total: key(properties) ...", or the error.
func searchText(x *Index, documents map[string][]string, request string) string {
	r, err := ParseRequest(x, requestArguments(request), &memory{})
	if err != nil {
		return err.Error()
	}
	total, results := r.Run(&memory{documents: documents})
	text := fmt.Sprintf("%d:", total)
	for _, result := range results {
		if text += " " + string(result.Key); r.WithScores {
			text += fmt.Sprintf("=%.4f", result.Score)
		}
		if r.returned != nil || x.OnJSON && !r.NoContent {
			text += rowText(result.Properties)
		}
	}
	return text
}

func aggregateText(x *Index, documents map[string][]string, request string) (text string) {
	g, err := ParseAggregation(x, requestArguments(request), &memory{})
	if err != nil {
		return err.Error()
	}
	rows, err := g.Run(&memory{documents: documents})
	if err != nil {
		return err.Error()
	}
	for _, r := range rows {
		text += rowText(r)
	}
	return text
}

func rowText(properties []Property) string {
	var parts []string
	for _, p := range properties {
		var items []string
		for _, v := range p.items() {
			items = append(items, cmp.Or(v.Array, v.String()))
		}
		parts = append(parts, p.Name+"="+strings.Join(items, "+"))
	}
	return "(" + strings.Join(parts, " ") + ")"
}

// checkLines runs lines of "request → result".
func checkLines(t *testing.T, lines string, run func(request string) string) {
	t.Helper()
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		request, want, _ := strings.Cut(line, "→")
		if got := run(strings.TrimSpace(request)); got != strings.TrimSpace(want) {
			t.Errorf("%s\n got %s\nwant %s", strings.TrimSpace(request), got, strings.TrimSpace(want))
		}
	}
}
