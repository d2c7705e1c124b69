package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// importable are the packages that other programs may import. What they export is a promise.
var importable = []string{"acl", "backup", "conf", "lease", "rdb", "resp", "server"}

// apiFile lists what they export, one name a line with its type.
const apiFile = "api.txt"

// TestAPI compares the exported names of the importable packages with the list. A line may never be
// removed. A new name needs a line, so that nothing becomes public by accident: the test prints the
// missing lines.
func TestAPI(t *testing.T) {
	text, err := os.ReadFile(apiFile)
	if err != nil {
		t.Fatal(err)
	}
	listed := strings.Split(strings.TrimSpace(string(text)), "\n")
	if !slices.IsSorted(listed) {
		t.Errorf("%s is not sorted", apiFile)
	}
	exported := exportedBy(sources(t))
	for _, line := range listed {
		if !exported[line] {
			t.Errorf("programs may use this, and it is gone or has another type:\n%s", line)
		}
	}
	for _, line := range slices.Sorted(maps.Keys(exported)) {
		if !slices.Contains(listed, line) {
			t.Errorf("new for programs that import this; put it into internal/lint/%s, or do not export it:\n%s", apiFile, line)
		}
	}
}

// exportedBy returns the lines of the importable packages. An alias has the lines of the type that
// it names, which may be in any package.
func exportedBy(files []*source) map[string]bool {
	var lines []string
	for _, s := range files {
		if !s.test {
			lines = append(lines, api(s)...)
		}
	}
	exported := map[string]bool{}
	for _, line := range lines {
		if dir, _, _ := strings.Cut(line, "."); !slices.Contains(importable, dir) {
			continue
		}
		alias, name, ok := strings.Cut(line, " = ")
		if !ok {
			exported[line] = true
			continue
		}
		for _, other := range lines {
			if _, rest, ok := strings.Cut("/"+other, "/"+name); ok && strings.ContainsAny(rest[:1], ". ") {
				exported[alias+rest] = true
			}
		}
	}
	return exported
}

// TestAPILines shows what a line looks like for each kind of name.
func TestAPILines(t *testing.T) {
	s := snippet(t, "conf/x.go", `
const A, b = 1, 2
var C int
type D struct { E, f string; *G; h }
type I interface { J(int) error; k() }
type L = glob.D
type m struct{ N int }
type O[T any] []T
func P(a, b int, c ...string) (d bool, err error) { return }
func q() {}
func (d *D) R() {}
func (d D) s() {}
func (m) T() {}
func (o O[T]) U(t T) {}
`)
	want := strings.Fields(`conf.A conf.C conf.D conf.D.E conf.D.G conf.I conf.I.J conf.L conf.O conf.P conf.D.R conf.O.U`)
	got := api(s)
	for i, line := range got {
		if name, _, _ := strings.Cut(line, " "); i >= len(want) || name != want[i] {
			t.Errorf("line %d is %q", i, line)
		}
	}
	if len(got) != len(want) {
		t.Errorf("%d lines, want %d", len(got), len(want))
	}
	other := snippet(t, "internal/glob/x.go", "type D int\nfunc (D) V() {}\ntype Dx int")
	other.dir = "internal/glob"
	if lines := slices.Sorted(maps.Keys(exportedBy([]*source{other, s}))); !slices.Contains(lines, "conf.L type int") ||
		!slices.Contains(lines, "conf.L.V func()") || len(lines) != len(want)+1 {
		t.Errorf("with the type of an alias:\n%s", strings.Join(lines, "\n"))
	}
	if line := "conf.P func(int, int, ...string) (bool, error)"; !slices.Contains(got, line) {
		t.Errorf("no line %q in\n%s", line, strings.Join(got, "\n"))
	}
}

// api returns a line for each name that a file exports.
func api(s *source) (lines []string) {
	add := func(kind string, names ...string) {
		for _, name := range names {
			if !ast.IsExported(name) {
				return
			}
		}
		lines = append(lines, s.dir+"."+strings.Join(names, ".")+" "+kind)
	}
	for _, d := range s.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			if d.Recv == nil {
				add(typeText(d.Type), d.Name.Name)
			} else {
				add(typeText(d.Type), typeName(d.Recv.List[0].Type), d.Name.Name)
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch spec := spec.(type) {
				case *ast.ValueSpec:
					for _, name := range spec.Names {
						add(d.Tok.String()+typeSuffix(spec.Type), name.Name)
					}
				case *ast.TypeSpec:
					apiOfType(spec, add)
				}
			}
		}
	}
	return lines
}

// apiOfType adds a type with its exported fields or methods.
func apiOfType(spec *ast.TypeSpec, add func(kind string, names ...string)) {
	var members *ast.FieldList
	switch body := spec.Type.(type) {
	case *ast.SelectorExpr:
		if spec.Assign.IsValid() {
			add("= "+typeText(body), spec.Name.Name)
		} else {
			add("type "+typeText(body), spec.Name.Name)
		}
		return
	case *ast.StructType:
		add("struct", spec.Name.Name)
		members = body.Fields
	case *ast.InterfaceType:
		add("interface", spec.Name.Name)
		members = body.Methods
	default:
		add("type "+typeText(spec.Type), spec.Name.Name)
		return
	}
	for _, f := range members.List {
		for _, name := range f.Names {
			add(typeText(f.Type), spec.Name.Name, name.Name)
		}
		if len(f.Names) == 0 {
			add("embedded", spec.Name.Name, typeName(f.Type))
		}
	}
}

// typeName returns the name of a receiver's or embedded type.
func typeName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return typeName(e.X)
	case *ast.IndexExpr:
		return typeName(e.X)
	case *ast.IndexListExpr:
		return typeName(e.X)
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.Ident:
		return e.Name
	}
	return token.ILLEGAL.String()
}

func typeSuffix(e ast.Expr) string {
	if e == nil {
		return ""
	}
	return " " + typeText(e)
}

// typeText returns a type as it is written, without the names of parameters, which callers do not
// use.
func typeText(e ast.Expr) string {
	f, ok := e.(*ast.FuncType)
	if !ok {
		return types.ExprString(e)
	}
	unnamed := func(list *ast.FieldList) (texts []string) {
		if list == nil {
			return nil
		}
		for _, p := range list.List {
			for range max(1, len(p.Names)) {
				texts = append(texts, typeText(p.Type))
			}
		}
		return texts
	}
	text := "func(" + strings.Join(unnamed(f.Params), ", ") + ")"
	switch results := unnamed(f.Results); len(results) {
	case 0:
		return text
	case 1:
		return text + " " + results[0]
	default:
		return text + " (" + strings.Join(results, ", ") + ")"
	}
}
