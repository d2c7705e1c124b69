package server

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
)

var rewriteDocs = flag.Bool("rewrite", false, "write docs/commands.md anew")

// TestCommandsPage compares docs/commands.md with the table of commands.
func TestCommandsPage(t *testing.T) {
	const file = "../docs/commands.md"
	want := command.Markdown(startNode(t).clients.Table())
	if *rewriteDocs {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is stale; write it anew with: go test ./server -run TestCommandsPage -args -rewrite", file)
	}
}

// TestManualExamples types the examples of each page into a new node. A reply must be the one that
// the page shows, up to a line "...", or no error if it shows none.
func TestManualExamples(t *testing.T) {
	example, comment := regexp.MustCompile("(?m)^> (.*)\n((?:[^>`].*\n)*)"), regexp.MustCompile(` +# .*`)
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	for _, name := range []string{"revisions", "search", "json", "vector-sets"} {
		page, err := os.ReadFile("../docs/" + name + ".md")
		if err != nil {
			t.Fatal(err)
		}
		c := startNode(t).dial(t)
		for _, m := range example.FindAllStringSubmatch(comment.ReplaceAllString(string(page), ""), -1) {
			line := strings.Replace(m[1], "BLOCK 5000", "BLOCK 1", 1)
			shown, isPartial := strings.CutSuffix(m[2], "\n...\n")
			if strings.HasSuffix(line, " WHO") { // the client, the node and the time follow
				shown, _, isPartial = strings.Cut(shown, "5)")
			}
			got, want := words(c.Run(line)), words(shown)
			if got != want && !((isPartial || want == "") && strings.HasPrefix(got, want) && !strings.Contains(got, "(error)")) {
				t.Errorf("%s.md: %s = %s, want %s", name, line, got, want)
			}
		}
	}
}
