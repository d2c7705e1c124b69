package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// importable are the packages that the example of embedding imports.
var importable = []string{"conf", "server"}

// apiFile lists the names that the example shows, one a line with its type. They are a promise.
const apiFile = "api.txt"

func TestAPI(t *testing.T) {
	var exported []string
	for _, s := range sources(t) {
		if !s.test && slices.Contains(importable, s.dir) {
			exported = append(exported, api(s)...)
		}
	}
	for _, line := range strings.Split(strings.TrimSpace(page(t, "internal/lint/"+apiFile)), "\n") {
		if !slices.Contains(exported, line) {
			t.Errorf("programs may use this, and it is gone or has another type:\n%s", line)
		}
	}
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
