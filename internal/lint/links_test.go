package lint

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestLinks follows the links from one page to another, and to a heading in it.
func TestLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)\s]+)\)`)
	pages := 0
	walk(t, func(name string) {
		if !strings.HasSuffix(name, ".md") {
			return
		}
		pages++
		for _, found := range link.FindAllStringSubmatch(page(t, name), -1) {
			target, heading, _ := strings.Cut(found[1], "#")
			if strings.Contains(target, "://") || strings.HasPrefix(target, "mailto:") {
				continue
			}
			to := name
			if target != "" {
				to = path.Join(path.Dir(name), target)
			}
			if _, err := os.Stat(filepath.Join(root, to)); err != nil {
				t.Errorf("%s links to %s, which is not there", name, found[1])
			} else if heading != "" && !slices.Contains(headings(page(t, to)), heading) {
				t.Errorf("%s links to %s, which has no such heading", name, found[1])
			}
		}
	})
	if pages == 0 {
		t.Fatal("no page found")
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	index := page(t, "docs/README.md")
	walk(t, func(name string) {
		target, inDocs := strings.CutPrefix(name, "docs/")
		if inDocs && strings.HasSuffix(name, ".md") && target != "README.md" && !strings.Contains(index, "]("+target+")") {
			t.Errorf("docs/README.md has no link to %s", target)
		}
	})
}

func page(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// headings returns the names by which links reach a page's headings: "## A full disk" is
// a-full-disk.
func headings(text string) (names []string) {
	other := regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	for line := range strings.Lines(text) {
		if title, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " "); ok && strings.HasPrefix(line, "#") {
			names = append(names, strings.ReplaceAll(other.ReplaceAllString(strings.ToLower(strings.TrimSpace(title)), ""), " ", "-"))
		}
	}
	return names
}

func TestPagesHaveNoConflictMarkers(t *testing.T) {
	marker := regexp.MustCompile(`(?m)^(<{7}|>{7}) .*`)
	walk(t, func(name string) {
		if !strings.HasSuffix(name, ".md") {
			return
		}
		if line := marker.FindString(page(t, name)); line != "" {
			t.Errorf("%s has an unresolved merge conflict: %s", name, line)
		}
	})
}
