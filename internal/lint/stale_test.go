package lint

import (
	"go/ast"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A rule about a path or a name that no longer exists checks nothing, and would pass for ever.

func TestRulesNameExistingPaths(t *testing.T) {
	paths := slices.Concat(core, importable, strings.Fields(folderOrder), []string{scriptsDir, semanticsFile},
		slices.Collect(maps.Keys(maySleep)), slices.Collect(maps.Keys(goroutinesAllowed)))
	for dir, imports := range mayImport {
		paths = append(append(paths, dir), strings.Fields(imports)...)
	}
	for dir, imports := range blackBoxes {
		paths = append(append(paths, dir), imports...)
	}
	for _, path := range paths {
		if _, err := os.Stat(filepath.Join(root, path)); err != nil {
			t.Errorf("a rule names %s: %v", path, err)
		}
	}
}

func TestRulesNameExistingIdentifiers(t *testing.T) {
	names := slices.AppendSeq([]string{
		"keyspace." + semanticsFirst, "keyspace." + semanticsNewest, "keyspace." + semanticsAsk, "keyspace." + semanticsPut,
		"keyspace." + semanticsRelease + "4", "command." + semanticsNeeds,
	}, maps.Keys(stateful))
	for _, qualified := range names {
		dir, name, _ := strings.Cut(qualified, ".")
		if !slices.ContainsFunc(sources(t), func(s *source) bool { return s.dir == dir && !s.test && hasIdentifier(s, name) }) {
			t.Errorf("a rule names %s, which does not exist", qualified)
		}
	}
}

func hasIdentifier(s *source, name string) bool {
	for n := range ast.Preorder(s.File) {
		if ident, ok := n.(*ast.Ident); ok && ident.Name == name {
			return true
		}
	}
	return false
}
