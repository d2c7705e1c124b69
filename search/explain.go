package search

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// explanationMax is the length of the longest result of Explain, in bytes.
const explanationMax = 16 << 20

// Explain returns the parsed query for people to read: one line for each condition, indented by its
// depth.
func (r *Request) Explain() (text string, err error) {
	defer recoverError(&err)
	e := explainer{index: r.index, textFields: r.textFields(r.index)}
	if q := r.query; q.nearest == nil {
		e.condition(q.root)
	} else {
		e.group(fmt.Sprintf("VECTOR KNN %d @%s AS %s", q.neighbors, e.name(q.nearest.field), q.yields[0].name), q.root)
	}
	return e.text.String(), nil
}

type explainer struct {
	index      *Index
	textFields []int // a word in all of these is shown without its fields
	text       strings.Builder
	depth      int
}

func (e *explainer) name(field int) string { return e.index.Fields[field].Name }

func (e *explainer) line(text string) {
	if e.text.WriteString(strings.Repeat("  ", e.depth) + text + "\n"); e.text.Len() > explanationMax {
		panic(errorf("The explanation is longer than %d bytes", explanationMax))
	}
}

// block writes a title, and the lines of body in braces.
func (e *explainer) block(title string, body func()) {
	e.line(title + " {")
	e.depth++
	body()
	e.depth--
	e.line("}")
}

func (e *explainer) group(title string, operands ...condition) {
	e.block(title, func() {
		for _, c := range operands {
			e.condition(c)
		}
	})
}

func (e *explainer) condition(c condition) {
	switch c := c.(type) {
	case constant:
		e.line(map[constant]string{true: "<WILDCARD>", false: "<empty>"}[c])
	case allOf:
		e.group("INTERSECT", c...)
	case anyOf:
		e.group("UNION", c...)
	case negation:
		e.group("NOT", c.of)
	case optional:
		e.group("OPTIONAL", c.of)
	case weighted:
		e.group("WEIGHT "+formatNumber(c.weight), c.condition)
	case *word:
		e.word(c)
	case *proximity:
		e.proximity(c)
	case *tags:
		e.tags(c)
	case numberRange:
		e.line(fmt.Sprintf("NUMERIC {%v <= @%s <= %v}", c.lo, e.name(c.field), c.hi))
	case circle:
		e.line(fmt.Sprintf("GEO @%s:{%v,%v --> %v m}", e.name(c.field), c.center.Longitude, c.center.Latitude, c.meters))
	case *vectorRange:
		e.line(fmt.Sprintf("VECTOR_RANGE {@%s <= %.7g}", e.name(c.field), c.radius))
	case missing:
		e.line("ISMISSING{" + e.name(int(c)) + "}")
	case keySet:
		e.line("IDS {" + strings.Join(slices.Sorted(maps.Keys(c)), ",") + "}")
	default:
		panic(fmt.Sprintf("search: no explanation for %T", c))
	}
}

func (e *explainer) word(w *word) {
	text := w.pattern.String()
	if !slices.Equal(w.fields, e.textFields) {
		names := make([]string, len(w.fields))
		for i, field := range w.fields {
			names[i] = e.name(field)
		}
		text = "@" + strings.Join(names, "|") + ":" + text
	}
	if w.stem != "" {
		text += " +" + w.stem + "(expanded)"
	}
	e.line(text)
}

func (e *explainer) proximity(p *proximity) {
	title := "NEAR"
	if p.slop != anySlop {
		title += fmt.Sprintf(" SLOP %d", p.slop)
	}
	if p.inOrder && p.slop == 0 {
		title = "EXACT"
	} else if p.inOrder {
		title += " INORDER"
	}
	e.block(title, func() {
		for _, w := range p.words {
			e.word(w)
		}
	})
}

func (e *explainer) tags(t *tags) {
	e.block("TAG:@"+e.name(t.field), func() {
		for _, tag := range slices.Sorted(maps.Keys(t.exact)) {
			e.line(cmp.Or(tag, `""`))
		}
		for _, p := range t.patterns {
			e.line(p.String())
		}
	})
}

// String returns the pattern in the syntax of queries, without escapes.
func (p pattern) String() string {
	switch text := string(p.text); p.kind {
	case prefix:
		return text + "*"
	case suffix:
		return "*" + text
	case infix:
		return "*" + text + "*"
	case wildcard:
		return "w'" + text + "'"
	case fuzzy:
		return strings.Repeat("%", p.distance) + text + strings.Repeat("%", p.distance)
	default:
		return cmp.Or(text, `""`)
	}
}
