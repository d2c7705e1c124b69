package lint

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// TestQuotes keeps code on a page equal to the file that it comes from. A quote is a code block
// that follows a line such as <!-- quote: ../examples/go/main.go -->.
func TestQuotes(t *testing.T) {
	quote := regexp.MustCompile("(?s)<!-- quote: (\\S+) -->\n```\\w*\n(.*?\n)```")
	quotes := 0
	walk(t, func(name string) {
		if !strings.HasSuffix(name, ".md") {
			return
		}
		text := page(t, name)
		found := quote.FindAllStringSubmatch(text, -1)
		if markers := strings.Count(text, "<!-- quote:"); markers != len(found) {
			t.Errorf("%s has %d quote markers, but only %d are followed by a code block", name, markers, len(found))
		}
		for _, q := range found {
			quotes++
			if file := path.Join(path.Dir(name), q[1]); !strings.Contains(page(t, file), q[2]) {
				t.Errorf("%s quotes lines that %s does not have:\n%s", name, file, q[2])
			}
		}
	})
	if quotes == 0 {
		t.Fatal("no quote found")
	}
}
