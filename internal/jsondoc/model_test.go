package jsondoc

import (
	"bytes"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// tree is the model of a document.
type tree struct {
	name     string // of a member
	text     string // of a scalar, or the brackets
	children []*tree
	removed  bool
}

func randomTree(r *rand.Rand, depth int) *tree {
	if depth == 0 || r.IntN(4) == 0 {
		return &tree{text: pick(r, fmt.Sprint(pick(r, modelIntegers...)), pick(r, `-2.5`, `null`, `""`, `"],"`, `"\\"`, `"\"{"`))}
	}
	return randomContainer(r, depth)
}

func randomContainer(r *rand.Rand, depth int) *tree {
	n := &tree{text: []string{"[]", "{}"}[r.IntN(2)]}
	for _, i := range r.Perm(5)[:r.IntN(6)] {
		n.children = append(n.children, randomTree(r, depth-1))
		if n.text == "{}" {
			n.children[len(n.children)-1].name = string(rune('a' + i))
		}
	}
	return n
}

func (t *tree) String() string {
	if t.text != "[]" && t.text != "{}" {
		return t.text
	}
	var parts []string
	for _, c := range t.children {
		if !c.removed && c.name != "" {
			parts = append(parts, fmt.Sprintf("%q:%s", c.name, c))
		} else if !c.removed {
			parts = append(parts, c.String())
		}
	}
	return t.text[:1] + strings.Join(parts, ",") + t.text[1:]
}

func (t *tree) withDescendants() []*tree {
	all := []*tree{t}
	for _, c := range t.children {
		all = append(all, c.withDescendants()...)
	}
	return all
}

// modelIntegers has neighbours that a float64 cannot tell apart.
var modelIntegers = []int64{math.MinInt64, math.MinInt64 + 1, -1<<53 - 1, -1 << 53, 1, 1 << 53, 1<<53 + 1, math.MaxInt64 - 1, math.MaxInt64}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// items returns those of a slice. Negative bounds count from the end, and stop at the start.
func (t *tree) items(start, end, stride int) (list []*tree) {
	for i := t.position(start); t.text == "[]" && i < min(t.position(end), len(t.children)); i += stride {
		list = append(list, t.children[i])
	}
	return list
}

func (t *tree) position(index int) int {
	if index < 0 {
		return max(0, len(t.children)+index)
	}
	return index
}

func (t *tree) item(index int) []*tree { return t.items(index, t.position(index)+1, 1) }

func (t *tree) member(name string) []*tree {
	return slices.DeleteFunc(slices.Clone(t.children), func(c *tree) bool { return c.name != name })
}

// modelStep is a step of a path, and what it selects from a value.
type modelStep struct {
	text    string
	selects func(*tree) []*tree
}

func randomStep(r *rand.Rand) modelStep {
	i, j := r.IntN(13)-6, r.IntN(13)-6
	a, b := pick(r, "a", "b", "c"), pick(r, "a", "d", "z")
	stride := 1 + r.IntN(3)
	return pick(r, []modelStep{
		{"[*]", func(t *tree) []*tree { return t.children }},
		{fmt.Sprintf("['%s']", a), func(t *tree) []*tree { return t.member(a) }},
		{fmt.Sprintf("[%q,%q]", a, b), func(t *tree) []*tree { return append(t.member(a), t.member(b)...) }},
		{fmt.Sprintf("[%d]", i), func(t *tree) []*tree { return t.item(i) }},
		{fmt.Sprintf("[%d,%d]", i, j), func(t *tree) []*tree { return append(t.item(i), t.item(j)...) }},
		{fmt.Sprintf("[%d:%d]", i, j), func(t *tree) []*tree { return t.items(i, j, 1) }},
		{fmt.Sprintf("[%d:%d:%d]", i, j, stride), func(t *tree) []*tree { return t.items(i, j, stride) }},
		{fmt.Sprintf("[%d::%d]", i, stride), func(t *tree) []*tree { return t.items(i, math.MaxInt, stride) }},
		{fmt.Sprintf("[:%d:%d]", j, stride), func(t *tree) []*tree { return t.items(0, j, stride) }},
		randomFilter(r),
	}...)
}

// randomFilter compares with an integer, in arbitrary precision.
func randomFilter(r *rand.Rand) modelStep {
	operator, bound := pick(r, "<", "<=", "==", "!=", ">=", ">"), pick(r, modelIntegers...)
	holds := func(t *tree) bool {
		n, isNumber := new(big.Rat).SetString(t.text)
		if !isNumber {
			return operator == "!="
		}
		byOrder := [][]string{{"<", "<=", "!="}, {"<=", "==", ">="}, {">", ">=", "!="}}
		return slices.Contains(byOrder[n.Cmp(big.NewRat(bound, 1))+1], operator)
	}
	return modelStep{fmt.Sprintf("[?(@%s%d)]", operator, bound), func(t *tree) []*tree {
		tested := slices.Clone(t.children)
		if t.text != "[]" && t.text != "{}" {
			tested = []*tree{t}
		}
		return slices.DeleteFunc(tested, func(c *tree) bool { return !holds(c) })
	}}
}

func TestSelectAndEditAgainstTree(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 6000 {
		root := randomContainer(r, 4)
		doc, text, found := []byte(root.String()), "$", []*tree{root}
		for range 1 + r.IntN(3) {
			step, parents := randomStep(r), found
			if found = nil; r.IntN(3) == 0 {
				text += ".."
				var all []*tree
				for _, n := range parents {
					all = append(all, n.withDescendants()...)
				}
				parents = all
			}
			text += step.text
			for _, n := range parents {
				found = append(found, step.selects(n)...)
			}
		}
		path, _ := ParsePath([]byte(text))
		matches, err := path.Select(new(Work), nil, doc)
		if err != nil || !slices.EqualFunc(matches, found, func(m Match, n *tree) bool { return string(m.In(doc)) == n.String() }) {
			t.Fatalf("%s in %s = %v, %v, want %s", text, doc, matches, err, found)
		}
		e, mode, changed := Editor{Doc: doc, Work: new(Work)}, r.IntN(4), map[*tree]bool{}
		for i, m := range matches {
			switch n := found[i]; {
			case mode == 0:
				e.Remove(m)
				n.removed = true
			case mode == 1:
				e.Replace(m, []byte("7"), 0)
				n.text = "7"
			case mode == 2 && n.text == "[]":
				if e.Append(m, []byte("7"), 0); !changed[n] {
					n.children, changed[n] = append(n.children, &tree{text: "7"}), true
				}
			case mode == 3 && n.text == "[]" && len(n.children) > 1:
				e.Keep(m, e.Item(m, 1), e.Item(m, 1))
				for k, c := range n.children {
					c.removed = k != 1
				}
			}
		}
		if got, _, err := e.Result(1 << 20); string(got) != root.String() {
			t.Fatalf("change %d of %s in %s = %s, %v, want %s", mode, text, doc, got, err, root)
		}
	}
}

// TestEditsAtDepthLimit: an edit succeeds exactly if its result can be parsed again.
func TestEditsAtDepthLimit(t *testing.T) {
	edits := []struct {
		before, after string // the innermost value; V stands for the new one
		edit          func(e *Editor, m Match, v []byte)
	}{
		{`[7]`, `V`, func(e *Editor, m Match, v []byte) { e.Replace(m, v, Depth(v)) }},
		{`[7]`, `[7,V]`, func(e *Editor, m Match, v []byte) { e.Append(m, v, Depth(v)) }},
		{`[7]`, `[V,7]`, func(e *Editor, m Match, v []byte) { e.InsertBefore(e.Item(m, 0), v, Depth(v)) }},
		{`{}`, `{"a":V}`, func(e *Editor, m Match, v []byte) { e.AddMember(m, []byte(`"a"`), v) }},
		{`{}`, `{"a":V}`, func(e *Editor, m Match, v []byte) { e.Merge([]Match{m}, fmt.Appendf(nil, `{"a":%s}`, v)) }},
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		c, around := pick(r, edits...), r.IntN(DepthMax-2)
		wrap := func(inner string) []byte {
			return []byte(strings.Repeat("[", around) + inner + strings.Repeat("]", around))
		}
		text := "$"
		for range around {
			text += pick(r, "[0]", "[-1]", "[*]", "[::2]", "[?(@)]")
		}
		path, _ := ParsePath([]byte(text))
		e := Editor{Doc: wrap(c.before), Work: new(Work)}
		matches, err := path.Select(e.Work, nil, e.Doc)
		if err != nil || len(matches) != 1 {
			t.Fatalf("%s in %s = %v, %v", text, e.Doc, matches, err)
		}
		depth := DepthMax - around - 2 + r.IntN(4)
		c.edit(&e, matches[0], []byte(nested(depth)))
		got, _, err := e.Result(1 << 20)
		want, tooDeep := Parse(new(Work), wrap(strings.Replace(c.after, "V", nested(depth), 1)))
		if tooDeep != nil && err != ErrDepth || tooDeep == nil && !bytes.Equal(got, want) {
			t.Fatalf("%s in %d arrays, with V of depth %d: %v, but parsing gives %v", c.after, around, depth, err, tooDeep)
		}
	}
}
