package lint

import (
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

// exportsMax is how many functions, types, methods, variables and constants the packages clients
// and server may each export.
const exportsMax = 30

func TestExportsAreFew(t *testing.T) {
	for _, dir := range []string{"clients", "server"} {
		var face []string
		for _, s := range sources(t) {
			if s.dir == dir && !s.test {
				face = append(face, exportsOf(s.File)...)
			}
		}
		if len(face) == 0 || len(face) > exportsMax {
			t.Errorf("%s has %d exported names, want 1 to %d: %v", dir, len(face), exportsMax, face)
		}
	}
}

func exportsOf(file *ast.File) (names []string) {
	add := func(list ...*ast.Ident) {
		for _, id := range list {
			if id.IsExported() {
				names = append(names, id.Name)
			}
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv == nil || ast.IsExported(strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*")) {
				add(n.Name)
			}
		case *ast.TypeSpec:
			add(n.Name)
		case *ast.ValueSpec:
			add(n.Names...)
		default:
			return true
		}
		return false
	})
	return names
}
