package manual

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

type kind int

const (
	request       kind = iota + 1 // a line after "> "
	shell                         // a command of an sh block, or a line after "$ "
	configuration                 // a block without a language or a prompt
	quote                         // a block that TestQuotes compares with its source file
	other                         // a block in another language
)

// example is one command of a page, or a whole block if that has no commands.
type example struct {
	page string // relative to docs, unless it is in the top folder
	line int    // of its block
	kind kind
	text string
	want string // the output that the page shows, if any

	startsSandbox bool
	before, after []string // steps of setup.txt
}

var (
	fencedBlock = regexp.MustCompile("(?ms)^(<!-- quote: \\S+ -->\n)? *```(\\w*)\n(.*?)^ *```$")
	comment     = regexp.MustCompile(`(?m)(^| +)#( .*|$)`)

	// shellCommand is a loop, or a line with its continuation lines.
	shellCommand = regexp.MustCompile(`(?m)^for (?s:.*?)\bdone$|\S(?:.*\\\n)*.*`)
)

// Example returns the only example of a page that begins with a prefix, for a test in another
// package to run. The replacements are pairs of old and new text, and each old one must occur.
func Example(t *testing.T, page, prefix string, replacements ...string) string {
	t.Helper()
	var found []string
	for _, e := range readManuals(t) {
		if e.page == page && strings.HasPrefix(e.text, prefix) {
			found = append(found, e.text)
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s has %d examples that begin with %q, want 1", page, len(found), prefix)
	}
	for i := 0; i < len(replacements); i += 2 {
		if !strings.Contains(found[0], replacements[i]) {
			t.Fatalf("%s: no %q in %s", page, replacements[i], found[0])
		}
	}
	return strings.NewReplacer(replacements...).Replace(found[0])
}

// sourceRoot returns the top folder of the source.
func sourceRoot(t *testing.T) string {
	dir, err := os.Getwd()
	must(t, err)
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "SECURITY.md")); err == nil {
			break
		}
	}
	return dir
}

// readManuals returns the examples of all pages, in order.
func readManuals(t *testing.T) (examples []*example) {
	root := sourceRoot(t)
	for _, pattern := range []string{"README.md", "SECURITY.md", "docs/*.md", "docs/design/*.md"} {
		files, err := fs.Glob(os.DirFS(root), pattern)
		must(t, err)
		for _, file := range files {
			examples = append(examples, parsePage(t, strings.TrimPrefix(file, "docs/"), readFile(t, filepath.Join(root, file)))...)
		}
	}
	return examples
}

func parsePage(t *testing.T, page, text string) (examples []*example) {
	blocks := fencedBlock.FindAllStringSubmatchIndex(text, -1)
	if strings.Count(text, "```") != 2*len(blocks) {
		t.Fatalf("%s has a fence that does not belong to a block", page)
	}
	for _, at := range blocks {
		for _, e := range parseBlock(text[at[4]:at[5]], text[at[6]:at[7]]) {
			e.page = page
			e.line = 1 + strings.Count(text[:at[4]], "\n")
			if hasMarker := at[2] >= 0; hasMarker {
				e.kind = quote
			}
			examples = append(examples, e)
		}
	}
	return examples
}

func parseBlock(language, text string) (examples []*example) {
	bare := comment.ReplaceAllString(text, "")
	switch {
	case strings.HasPrefix(text, "> "):
		return parseTranscript(request, "> ", bare)
	case strings.HasPrefix(text, "$ "):
		return parseTranscript(shell, "$ ", bare)
	case language == "":
		return []*example{{kind: configuration, text: text}}
	case language != "sh":
		return []*example{{kind: other, text: text}}
	}
	for _, command := range shellCommand.FindAllString(bare, -1) {
		examples = append(examples, &example{kind: shell, text: command})
	}
	return examples
}

func parseTranscript(k kind, prompt, text string) (examples []*example) {
	for _, part := range strings.Split("\n"+text, "\n"+prompt)[1:] {
		command, want, _ := strings.Cut(part, "\n")
		examples = append(examples, &example{kind: k, text: command, want: want})
	}
	return examples
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	must(t, err)
	return string(text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
