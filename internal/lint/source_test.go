package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	root   = "../.."
	module = "github.com/redoubt-db/redoubt/"
)

// source is one Go file.
type source struct {
	name string // from the root, with slashes
	dir  string // its folder, likewise
	test bool
	text string
	*ast.File
	fset *token.FileSet
}

// at returns the position of a node in the format of compiler errors.
func (s *source) at(n ast.Node) string {
	p := s.fset.Position(n.Pos())
	return s.name + ":" + strconv.Itoa(p.Line)
}

// walk calls f with the name of every file that a person wrote, relative to the root.
func walk(t *testing.T, f func(name string)) {
	t.Helper()
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}
		base := d.Name()
		if d.IsDir() {
			if base == ".git" || base == "testdata" || base == "redoubt-data" || base == "out" || base == "node_modules" {
				return filepath.SkipDir
			}
			return nil
		}
		f(filepath.ToSlash(rel))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// parsedSources is the result of the first call of sources. Tests must not change it.
var parsedSources []*source

// sources returns every Go file.
func sources(t *testing.T) []*source {
	t.Helper()
	if parsedSources == nil {
		parsedSources = parseSources(t)
	}
	return slices.Clone(parsedSources)
}

func parseSources(t *testing.T) []*source {
	t.Helper()
	var all []*source
	fset := token.NewFileSet()
	walk(t, func(name string) {
		if !strings.HasSuffix(name, ".go") {
			return
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		file, err := parser.ParseFile(fset, name, text, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, &source{
			name: name, dir: path.Dir(name), test: strings.HasSuffix(name, "_test.go"), text: string(text), File: file, fset: fset,
		})
	})
	if len(all) == 0 {
		t.Fatal("no source found")
	}
	return all
}

// under reports whether the folder is one of those named, or is below one.
func under(dir string, folders []string) bool {
	return slices.ContainsFunc(folders, func(f string) bool { return dir == f || strings.HasPrefix(dir, f+"/") })
}

// selects reports whether the expression is pkg.Name.
func selects(n ast.Node, pkg string, names ...string) bool {
	sel, ok := n.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	x, ok := sel.X.(*ast.Ident)
	return ok && x.Name == pkg && x.Obj == nil && slices.Contains(names, sel.Sel.Name)
}
