package lint

import (
	"fmt"
	"go/ast"
	"strings"
	"testing"
	"unicode/utf8"
)

// Widths in columns. A comment after code, and an indented example in a comment, count as code.
const (
	commentWidthMax = 100
	codeWidthMax    = 140
	tabWidth        = 4
)

// wideLines describes the lines of a file that are too wide. It ignores string literals of several
// lines, which cannot be wrapped without changing them.
func wideLines(s *source) (wrong []string) {
	literal := map[int]bool{}
	ast.Inspect(s.File, func(n ast.Node) bool {
		if lit, ok := n.(*ast.BasicLit); ok && strings.Contains(lit.Value, "\n") {
			for line := s.fset.Position(lit.Pos()).Line; line <= s.fset.Position(lit.End()).Line; line++ {
				literal[line] = true
			}
		}
		return true
	})
	for i, line := range strings.Split(s.text, "\n") {
		limit := codeWidthMax
		if strings.HasPrefix(strings.TrimLeft(line, "\t"), "// ") {
			limit = commentWidthMax
		}
		if width := utf8.RuneCountInString(line) + (tabWidth-1)*strings.Count(line, "\t"); width > limit && !literal[i+1] {
			wrong = append(wrong, fmt.Sprintf("%s:%d: %d columns, at most %d are allowed", s.name, i+1, width, limit))
		}
	}
	return wrong
}

func TestLinesAreNarrow(t *testing.T) {
	for _, s := range sources(t) {
		for _, w := range wideLines(s) {
			t.Error(w)
		}
	}
}

func TestWideLines(t *testing.T) {
	pad := func(start string, columns int) string { return start + strings.Repeat("x", columns-len(start)) + "\n" }
	for code, want := range map[string]int{
		pad("// ", 100):                      0,
		pad("// ", 101):                      1,
		"\t" + pad("// ", 97):                1,
		pad("var a = 1 // ", 140):            0,
		pad("var a = ", 141):                 1,
		"var a = `\n" + pad("", 200) + "`\n": 0,
	} {
		if got := wideLines(snippet(t, "x/x.go", code)); len(got) != want {
			t.Errorf("%q: %v, want %d", code, got, want)
		}
	}
}
