package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// The file with the list of semantics versions, its first and last entries, and the calls with
// which the core checks for a version.
const (
	semanticsFile    = "keyspace/semantics.go"
	semanticsPrefix  = "Semantics"
	semanticsFirst   = "SemanticsFirst"
	semanticsNewest  = "SemanticsNewest"
	semanticsAsk     = "Since"
	semanticsNeeds   = "SemanticsMin"
	semanticsPut     = "SetSemantics"
	semanticsRelease = "SemanticsOfRelease"
	semanticsNoGate  = "SemanticsOfRelease12" // it was released without one
)

// semanticsRules validates the checks for semantics versions. A check names a listed version, but
// not the first, which is always in force. Each version documents what it changed, and is checked
// somewhere. The version of a release is checked only through aliases that name its changes, and
// needs at least one. Only the state machine puts a version in force.
type semanticsRules struct {
	listed []string
	used   map[string]bool
}

// list reads the versions, and returns what is wrong with them.
func (r *semanticsRules) list(s *source) (wrong []string) {
	for _, d := range s.Decls {
		g, ok := d.(*ast.GenDecl)
		if !ok || g.Tok != token.CONST {
			continue
		}
		for _, spec := range g.Specs {
			v := spec.(*ast.ValueSpec)
			for _, name := range v.Names {
				if !strings.HasPrefix(name.Name, semanticsPrefix) || name.Name == semanticsNewest {
					continue
				}
				r.listed = append(r.listed, name.Name)
				if v.Doc == nil && v.Comment == nil {
					wrong = append(wrong, s.at(name)+": "+name.Name+" does not say what it changed")
				}
				if len(v.Values) > 0 && namesRelease(v.Values[0]) {
					r.used[v.Values[0].(*ast.Ident).Name] = true
				} else if len(r.listed) > 1 && len(v.Values) > 0 {
					wrong = append(wrong, s.at(name)+": "+name.Name+" has a number of its own; it is the list that counts")
				}
			}
		}
	}
	return wrong
}

func namesRelease(n ast.Node) bool {
	name, ok := n.(*ast.Ident)
	return ok && strings.HasPrefix(name.Name, semanticsRelease)
}

// checkFile returns what is wrong with the version checks in a file.
func (r *semanticsRules) checkFile(s *source) (wrong []string) {
	named := func(e ast.Expr) {
		if !under(s.dir, core) { // there, Since may be that of package time
			return
		}
		if sel, ok := e.(*ast.SelectorExpr); ok {
			e = sel.Sel
		}
		name, ok := e.(*ast.Ident)
		if !ok || name.Name == semanticsFirst || !slices.Contains(r.listed, name.Name) {
			wrong = append(wrong, s.at(e)+": a gate names a version of "+semanticsFile+" behind the first")
		}
	}
	ast.Inspect(s.File, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			if r.used[n.Name] = true; namesRelease(n) {
				wrong = append(wrong, s.at(n)+": name the change instead of its release, with an alias in "+semanticsFile)
			}
		case *ast.CallExpr:
			sel, ok := n.Fun.(*ast.SelectorExpr)
			switch {
			case !ok:
			case sel.Sel.Name == semanticsAsk && len(n.Args) == 1:
				named(n.Args[0])
			case sel.Sel.Name == semanticsPut && s.dir != "sm":
				wrong = append(wrong, s.at(n)+": only the state machine puts a version in force")
			}
		case *ast.AssignStmt:
			for i, to := range n.Lhs {
				if sel, ok := to.(*ast.SelectorExpr); ok && sel.Sel.Name == semanticsNeeds && len(n.Rhs) == len(n.Lhs) {
					if from, ok := n.Rhs[i].(*ast.SelectorExpr); ok { // a parameter was a version where it was given
						named(from)
					}
				}
			}
		case *ast.KeyValueExpr:
			if key, ok := n.Key.(*ast.Ident); ok && strings.EqualFold(key.Name, semanticsNeeds) { // of a command, or of a type
				named(n.Value)
			}
		}
		return true
	})
	return wrong
}

func (r *semanticsRules) unused() (wrong []string) {
	for _, name := range r.listed {
		if name != semanticsFirst && name != semanticsNoGate && !r.used[name] {
			wrong = append(wrong, semanticsFile+": nobody asks for "+name)
		}
	}
	return wrong
}

// TestSemanticsAreGated applies the rules to the source.
func TestSemanticsAreGated(t *testing.T) {
	var files []*source
	r := semanticsRules{used: map[string]bool{}}
	for _, s := range sources(t) {
		if s.name == semanticsFile {
			files = append([]*source{s}, files...)
		} else if !s.test {
			files = append(files, s)
		}
	}
	for _, w := range r.check(files) {
		t.Error(w)
	}
	if len(r.listed) == 0 {
		t.Errorf("no version found in %s", semanticsFile)
	}
}

// check reads the list first, and then checks the other files.
func (r *semanticsRules) check(files []*source) (wrong []string) {
	wrong = r.list(files[0])
	for _, s := range files[1:] {
		wrong = append(wrong, r.checkFile(s)...)
	}
	return append(wrong, r.unused()...)
}

// TestSemanticsRules tries the rules on code that they must reject.
func TestSemanticsRules(t *testing.T) {
	const list = "const (\n\tSemanticsFirst Semantics = iota + 1 // the first\n\tSemanticsOfTries // tries are counted\n" +
		"\tend\n)\nconst SemanticsNewest = end - 1\n"
	withRelease := strings.Replace(list, "\tend", "\tSemanticsOfRelease2 // the next release\n\tend", 1)
	const asked = "func f() { c.Tx.Since(keyspace.SemanticsOfTries) }\n"
	for _, c := range []struct{ list, code, wrong string }{
		{list, asked, ""},
		{list, "var s = Spec{Name: \"X\", SemanticsMin: keyspace.SemanticsOfTries}\n", ""},
		{list, asked + "func g() { c.Tx.Since(2) }\n", "a gate names a version"},
		{list, asked + "func g() { v.Since(keyspace.SemanticsNewest) }\n", "a gate names a version"},
		{list, asked + "func g() { v.Since(keyspace.SemanticsFirst) }\n", "a gate names a version"},
		{list, asked + "func g() { v.Since(keyspace.Semantics(n)) }\n", "a gate names a version"},
		{list, asked + "var s = Spec{SemanticsMin: 2}\n", "a gate names a version"},
		{list, asked + "func g() { space.SetSemantics(2) }\n", "only the state machine"},
		{list, asked + "var old = version < keyspace.SemanticsOfRelease2\n", "name the change"},
		{withRelease + "const SemanticsOfX = SemanticsOfRelease2 // x\n", asked + "func g() { v.Since(SemanticsOfX) }\n", ""},
		{withRelease + "const SemanticsOfX = SemanticsOfRelease2 // x\n", asked, "nobody asks for SemanticsOfX"},
		{withRelease, asked, "nobody asks for SemanticsOfRelease2"},
		{list, "", "nobody asks for SemanticsOfTries"},
		{strings.Replace(list, " // tries are counted", "", 1), asked, "does not say what it changed"},
		{strings.Replace(list, "SemanticsOfTries", "SemanticsOfTries Semantics = 7", 1), asked, "has a number of its own"},
	} {
		r := semanticsRules{used: map[string]bool{}}
		got := strings.Join(r.check([]*source{snippet(t, semanticsFile, c.list), snippet(t, "command/x.go", c.code)}), "\n")
		if (got == "") != (c.wrong == "") || !strings.Contains(got, c.wrong) {
			t.Errorf("%s%s: %q, want %q", c.list, c.code, got, c.wrong)
		}
	}
}

// snippet returns a file that exists only in the test.
func snippet(t *testing.T, name, code string) *source {
	t.Helper()
	fset := token.NewFileSet()
	dir, _, _ := strings.Cut(name, "/")
	text := "package " + dir + "\n" + code
	file, err := parser.ParseFile(fset, name, text, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	return &source{name: name, dir: dir, text: text, File: file, fset: fset}
}
