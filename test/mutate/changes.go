package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// change replaces one piece of a file.
type change struct {
	at               token.Position
	source           string // the whole file
	old, replacement string
}

func (c change) apply() string {
	return c.source[:c.at.Offset] + c.replacement + c.source[c.at.Offset+len(c.old):]
}

func (c change) String() string {
	return fmt.Sprintf("%s: %.60q becomes %.60q", c.at, c.old, c.replacement)
}

// changesIn returns all possible changes of the matching files that are built on this system.
func changesIn(patterns []string) (all []change, err error) {
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
		if len(paths) == 0 {
			return nil, fmt.Errorf("no file matches %s", pattern)
		}
		for _, path := range paths {
			source, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			if built, _ := build.Default.MatchFile(filepath.Split(path)); !built || strings.HasSuffix(path, "_test.go") {
				continue
			}
			changes, err := changesOf(path, string(source))
			if err != nil {
				return nil, err
			}
			all = append(all, changes...)
		}
	}
	return all, nil
}

var (
	movedBoundary = map[token.Token]string{token.LSS: "<=", token.LEQ: "<", token.GTR: ">=", token.GEQ: ">"}

	// Without these calls a program fails at once, or behaves the same. Neither says anything
	// about its tests.
	trivialCall = regexp.MustCompile(`^panic$|\.R?(Lock|Unlock)$|\b[lL]og\.\w+$`)
)

// changesOf negates each condition, drops each call without a result, and moves each boundary.
func changesOf(path, source string) (changes []change, err error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	text := func(n ast.Node) string { return source[files.Position(n.Pos()).Offset:files.Position(n.End()).Offset] }
	add := func(at token.Pos, old, replacement string) {
		changes = append(changes, change{files.Position(at), source, old, replacement})
	}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.IfStmt:
			if condition := text(n.Cond); condition != "err != nil" { // any test notices a success that fails
				add(n.Cond.Pos(), condition, "!("+condition+")")
			}
		case *ast.ExprStmt:
			if call, ok := n.X.(*ast.CallExpr); ok && !trivialCall.MatchString(text(call.Fun)) {
				add(n.Pos(), text(n), "")
			}
		case *ast.BinaryExpr:
			if moved, ok := movedBoundary[n.Op]; ok {
				add(n.OpPos, n.Op.String(), moved)
			}
		}
	}
	return changes, nil
}
