package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const linesMax = 999 // of a file; a good file is much shorter, as it has one job

// stateful are the package-level variables that change, by folder and name, each with the reason.
var stateful = map[string]string{
	"internal/memory.openStatm":  "the file describes the whole process",
	"internal/memory.heap":       "the limit of the collector is one for the process",
	"test/lib/process.isBuilt":   "the tests of one process share the program",
	"test/lib/simnet.processes":  "helpers find the network of a test by its testing.TB",
	"internal/invariants.linked": "only the linker sets it",
	"mvcc.zeros":                 "pages are compared with it, and nobody writes to it",
}

func TestFilesAreShort(t *testing.T) {
	for _, s := range sources(t) {
		if n := strings.Count(s.text, "\n"); n > linesMax {
			t.Errorf("%s has %d lines, at most %d are allowed", s.name, n, linesMax)
		}
	}
}

func TestPackagesHaveComments(t *testing.T) {
	said := map[string]bool{}
	for _, s := range sources(t) {
		said[s.dir] = said[s.dir] || s.Doc != nil && strings.TrimSpace(s.Doc.Text()) != "" && !s.test
	}
	for dir, ok := range said {
		if !ok {
			t.Errorf("no file of %s says what the package is for", dir)
		}
	}
}

func TestNoInit(t *testing.T) {
	for _, s := range sources(t) {
		for _, d := range s.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
				t.Errorf("%s: init: nothing starts itself", s.at(f))
			}
		}
	}
}

// maySleep lists the test files in which real time has to pass, with the reason.
var maySleep = map[string]string{
	"test/bigkeys/commands_test.go":       "measures other clients for a fixed time after a command",
	"test/chaos/history_test.go":          "paces retries, each of which enters the history",
	"test/chaos/leases_test.go":           "paces reads, each of which enters the history",
	"test/cluster/clock_test.go":          "spreads clock jumps over the lifetime of a key",
	"test/cluster/snapshot_test.go":       "kills a process at an arbitrary moment",
	"test/outside/goredis/shards_test.go": "paces the load",

	"test/thaw/thaw_linux_test.go":                "keeps a process frozen for a fixed time",
	"test/outside/etcd/rollout_test.go":           "waits for kube-apiserver to load policies, which it does not show",
	"test/roundtrips/network_linux_test.go":       "polls the states of other processes' threads",
	"test/outside/restarts/silent_faults_test.go": "keeps a machine off or frozen for a fixed time",
}

// TestTestsDoNotSleep exempts files that use the simulated clock of testing/synctest.
func TestTestsDoNotSleep(t *testing.T) {
	for _, s := range sources(t) {
		if !s.test || slices.ContainsFunc(s.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"testing/synctest"` }) {
			continue
		}
		var positions []string
		ast.Inspect(s.File, func(n ast.Node) bool {
			if sleeps(n) {
				positions = append(positions, s.at(n))
			}
			return true
		})
		if reason := maySleep[s.name]; reason != "" && len(positions) != 1 {
			t.Errorf("%s sleeps %d times, but maySleep explains one: %s", s.name, len(positions), reason)
		} else if reason == "" && len(positions) > 0 {
			t.Errorf("%s: a test sleeps; let it wait for what it needs", strings.Join(positions, ", "))
		}
	}
}

// sleeps reports whether n is time.Sleep, or has <-time.After(...) among its statements.
func sleeps(n ast.Node) bool {
	var statements []ast.Stmt
	switch n := n.(type) {
	case *ast.BlockStmt:
		statements = n.List
	case *ast.CaseClause:
		statements = n.Body
	case *ast.CommClause:
		statements = n.Body
	case *ast.ForStmt:
		statements = []ast.Stmt{n.Post}
	}
	return selects(n, "time", "Sleep") || slices.ContainsFunc(statements, func(s ast.Stmt) bool {
		e, ok := s.(*ast.ExprStmt)
		return ok && strings.HasPrefix(types.ExprString(e.X), "<-time.After(")
	})
}

func TestNothingUnfinished(t *testing.T) {
	words := regexp.MustCompile(`\b(TO` + `DO|FIX` + `ME|X` + `XX)\b`)
	walk(t, func(name string) {
		ext := filepath.Ext(name)
		if !slices.Contains([]string{".go", ".md", ".sh", ".mod", ".yml", ".conf"}, ext) &&
			!slices.Contains([]string{"Makefile", ".ci/run"}, name) {
			return
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		for i, line := range strings.Split(string(text), "\n") {
			if word := words.FindString(line); word != "" {
				t.Errorf("%s:%d: %s", name, i+1, word)
			}
		}
	})
}

// TestNoState checks that no package changes its own variables. Sentinel errors, and tables that
// are only read, are no state.
func TestNoState(t *testing.T) {
	byDir := map[string][]*source{}
	for _, s := range sources(t) {
		if !s.test {
			byDir[s.dir] = append(byDir[s.dir], s)
		}
	}
	for dir, files := range byDir {
		declared := map[string]bool{}
		for _, s := range files {
			for _, spec := range variables(s) {
				for i, name := range spec.Names {
					if name.Name == "_" || stateful[dir+"."+name.Name] != "" {
						continue
					}
					declared[name.Name] = true
					if why := mutable(spec, i); why != "" {
						t.Errorf("%s: %s %s", s.at(name), name.Name, why)
					}
				}
			}
		}
		for _, s := range files {
			here := variables(s)
			assigned(s, func(x *ast.Ident) {
				if declared[x.Name] && global(x, here) {
					t.Errorf("%s: %s is changed, but belongs to the package", s.at(x), x.Name)
				}
			})
		}
	}
}

// variables returns the package-level variables of a file, except those that hold embedded files.
func variables(s *source) []*ast.ValueSpec {
	var out []*ast.ValueSpec
	for _, d := range s.Decls {
		g, ok := d.(*ast.GenDecl)
		if !ok || g.Tok != token.VAR || g.Doc != nil && strings.Contains(commentOf(g.Doc), "//go:embed") {
			continue
		}
		for _, spec := range g.Specs {
			out = append(out, spec.(*ast.ValueSpec))
		}
	}
	return out
}

func commentOf(g *ast.CommentGroup) string {
	var b strings.Builder
	for _, c := range g.List {
		b.WriteString(c.Text + "\n")
	}
	return b.String()
}

// mutable says why the declaration of a variable makes it state, or returns "".
func mutable(spec *ast.ValueSpec, i int) string {
	if len(spec.Values) == 0 {
		return "has no value, so somebody gives it one later"
	}
	found := ""
	look := func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.FuncLit:
			return false // functions in a table are checked by themselves
		case *ast.ChanType:
			found = "is a channel"
		case *ast.SelectorExpr:
			if p, ok := x.X.(*ast.Ident); ok && (p.Name == "sync" || p.Name == "atomic") {
				found = "is of package " + p.Name
			}
		}
		return true
	}
	if spec.Type != nil {
		ast.Inspect(spec.Type, look)
	}
	if i < len(spec.Values) {
		ast.Inspect(spec.Values[i], look)
	}
	return found
}

// assigned calls f with the first name of each expression that is assigned or incremented.
func assigned(s *source, f func(*ast.Ident)) {
	target := func(e ast.Expr) {
		for {
			switch x := e.(type) {
			case *ast.Ident:
				f(x)
				return
			case *ast.SelectorExpr:
				e = x.X
			case *ast.IndexExpr:
				e = x.X
			case *ast.ParenExpr:
				e = x.X
			case *ast.StarExpr:
				e = x.X
			default:
				return
			}
		}
	}
	ast.Inspect(s.File, func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.AssignStmt:
			if x.Tok != token.DEFINE {
				for _, e := range x.Lhs {
					target(e)
				}
			}
		case *ast.IncDecStmt:
			target(x.X)
		}
		return true
	})
}

// global reports whether the name can be a package-level variable. The parser resolves the names of
// a file, and leaves those of other files open.
func global(x *ast.Ident, here []*ast.ValueSpec) bool {
	if x.Obj == nil {
		return true
	}
	spec, ok := x.Obj.Decl.(*ast.ValueSpec)
	return ok && slices.Contains(here, spec)
}
