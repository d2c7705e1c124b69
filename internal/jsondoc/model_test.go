package jsondoc

import (
	"fmt"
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
		return &tree{text: []string{`1`, `-2.5`, `null`, `""`, `"],"`, `"\\"`, `"\"{"`}[r.IntN(7)]}
	}
	n := &tree{text: []string{"[]", "{}"}[r.IntN(2)]}
	for _, i := range r.Perm(4)[:r.IntN(5)] {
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

// modelSteps says for some steps which child they select, given its name, its index and the number
// of its siblings. An item has no name.
var modelSteps = []struct {
	text    string
	selects func(name string, i, n int) bool
}{
	{"[*]", func(string, int, int) bool { return true }},
	{"['a']", func(name string, _, _ int) bool { return name == "a" }},
	{"[1]", func(name string, i, _ int) bool { return name == "" && i == 1 }},
	{"[-1]", func(name string, i, n int) bool { return name == "" && i == n-1 }},
	{"[1:-1]", func(name string, i, n int) bool { return name == "" && 1 <= i && i < n-1 }},
	{"[::2]", func(name string, i, _ int) bool { return name == "" && i%2 == 0 }},
}

func TestSelectAndEditAgainstTree(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		root := randomTree(r, 4)
		doc, text, found := []byte(root.String()), "$", []*tree{root}
		for range 1 + r.IntN(3) {
			step, parents := modelSteps[r.IntN(len(modelSteps))], found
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
				for i, c := range n.children {
					if step.selects(c.name, i, len(n.children)) {
						found = append(found, c)
					}
				}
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
