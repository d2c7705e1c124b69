package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../.."

type kind int

const (
	request       kind = iota + 1 // a line after "> "
	shell                         // a command of an sh block, or a line after "$ "
	configuration                 // a block without a language or a prompt
	other                         // a block in another language
)

// example is one command of a page, or a whole block if that has no commands.
type example struct {
	page string
	line int // of its block
	kind kind
	text string
	want string // the output that the page shows, if any

	startsSandbox bool
	before, after []string // steps of setup.txt
}

var (
	fencedBlock = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	comment     = regexp.MustCompile(`(?m)(^| +)#( .*|$)`)

	// shellCommand is a loop, or a line with its continuation lines.
	shellCommand = regexp.MustCompile(`(?m)^for (?s:.*?)\bdone$|\S(?:.*\\\n)*.*`)
)

// readManuals returns the examples of all pages for users, in order.
func readManuals(t *testing.T) (examples []*example) {
	files, err := filepath.Glob(root + "/docs/*.md")
	must(t, err)
	for _, file := range append(files, root+"/README.md", root+"/SECURITY.md") {
		page := filepath.Base(file)
		if page == "architecture.md" || page == "benchmarks.md" { // for contributors, like docs/design
			continue
		}
		text := readFile(t, file)
		blocks := fencedBlock.FindAllStringSubmatchIndex(text, -1)
		if strings.Count(text, "```") != 2*len(blocks) {
			t.Fatalf("%s has a fence that does not belong to a block", page)
		}
		for _, at := range blocks {
			for _, e := range parseBlock(text[at[2]:at[3]], text[at[4]:at[5]]) {
				e.page = page
				e.line = 1 + strings.Count(text[:at[0]], "\n")
				examples = append(examples, e)
			}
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

// attachSetup gives each example its steps from setup.txt, which describes its own format.
func attachSetup(t *testing.T, examples []*example) {
	var page string
	var position int
	var steps *[]string
	for line := range strings.SplitSeq(comment.ReplaceAllString(readFile(t, "testdata/setup.txt"), ""), "\n") {
		switch verb, text, _ := strings.Cut(line, " "); verb {
		case "":
			if text != "" {
				*steps = append(*steps, strings.TrimSpace(text))
			}
		case "page":
			page = text
			position = 0
		case "start", "before", "after":
			i := slices.IndexFunc(examples[position:], func(e *example) bool { return e.page == page && strings.Contains(e.text, text) })
			if i < 0 {
				t.Fatalf("setup.txt: %s has no further example with %q", page, text)
			}
			position += i
			e := examples[position]
			e.startsSandbox = e.startsSandbox || verb == "start"
			steps = &e.before
			if verb == "after" {
				steps = &e.after
				position++
			}
		default:
			t.Fatalf("setup.txt: unknown line %q", line)
		}
	}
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
