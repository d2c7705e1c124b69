package lint

import (
	"go/ast"
	"strconv"
	"testing"
)

const scriptsDir = "script" // runs scripts, identically on every replica

// mapNames collects the names that a file gives to maps: variables, parameters and fields.
func mapNames(s *source, names map[string]bool) {
	isMap := func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.MapType:
			return true
		case *ast.CompositeLit:
			_, ok := e.Type.(*ast.MapType)
			return ok
		case *ast.CallExpr:
			if f, ok := e.Fun.(*ast.Ident); ok && f.Name == "make" {
				_, ok = e.Args[0].(*ast.MapType)
				return ok
			}
		}
		return false
	}
	ast.Inspect(s.File, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field:
			for _, name := range n.Names {
				names[name.Name] = names[name.Name] || isMap(n.Type)
			}
		case *ast.ValueSpec:
			for i, name := range n.Names {
				names[name.Name] = names[name.Name] || n.Type != nil && isMap(n.Type) || i < len(n.Values) && isMap(n.Values[i])
			}
		case *ast.AssignStmt:
			for i, e := range n.Lhs {
				if name, ok := e.(*ast.Ident); ok && len(n.Lhs) == len(n.Rhs) {
					names[name.Name] = names[name.Name] || isMap(n.Rhs[i])
				}
			}
		}
		return true
	})
}

// disordered returns the positions where a file iterates over a map with one of these names, or
// uses package sort, whose order of equal elements may change between Go versions.
func disordered(s *source, names map[string]bool) (wrong []string) {
	for _, spec := range s.Imports {
		if name, _ := strconv.Unquote(spec.Path.Value); name == "sort" || name == "maps" {
			wrong = append(wrong, s.at(spec)+": scripts run alike on every replica, without package "+name)
		}
	}
	ast.Inspect(s.File, func(n ast.Node) bool {
		r, ok := n.(*ast.RangeStmt)
		if !ok {
			return true
		}
		over := r.X
		if sel, ok := over.(*ast.SelectorExpr); ok {
			over = sel.Sel
		}
		if name, ok := over.(*ast.Ident); ok && names[name.Name] {
			wrong = append(wrong, s.at(r)+": a script could see the order of the map "+name.Name)
		}
		return true
	})
	return wrong
}

// TestScriptsAreOrdered checks that the order of a map never reaches a script.
func TestScriptsAreOrdered(t *testing.T) {
	names := map[string]map[string]bool{}
	var files []*source
	for _, s := range sources(t) {
		if s.test || !under(s.dir, []string{scriptsDir}) {
			continue
		}
		if names[s.dir] == nil {
			names[s.dir] = map[string]bool{}
		}
		mapNames(s, names[s.dir])
		files = append(files, s)
	}
	for _, s := range files {
		for _, w := range disordered(s, names[s.dir]) {
			t.Error(w)
		}
	}
}

// TestDisordered tries the rule on code that it must reject.
func TestDisordered(t *testing.T) {
	for code, wrong := range map[string]int{
		"import \"sort\"\n": 1,
		"func f() { m := map[int]int{}; for range m {} }\n":                  1,
		"func f() { m := make(map[int]int); for k := range m { _ = k } }\n":  1,
		"type t struct{ m map[int]int }\nfunc f(x t) { for range x.m {} }\n": 1,
		"func f(m map[int]int) { for range m {} }\n":                         1,
		"func f(m map[int]int, l []int) { for range l { _ = m[1] } }\n":      0,
	} {
		s := snippet(t, "script/x.go", code)
		names := map[string]bool{}
		mapNames(s, names)
		if got := disordered(s, names); len(got) != wrong {
			t.Errorf("%s: %v", code, got)
		}
	}
}
