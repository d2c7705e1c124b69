package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/conf"
)

// typosMax is the largest edit distance at which a directive is suggested for a misspelled one.
const typosMax = 2

// withHint adds advice to the error of a command line that names a directive, a value, a file or a
// tool that does not exist.
func withHint(err error, args []string) error {
	if hint := cmp.Or(valuesHint(err), hintFor(args)); hint != "" {
		return fmt.Errorf("%w\n%s", err, hint)
	}
	return err
}

// valuesHint names the values that an error leaves out in order to keep the text of Redis.
func valuesHint(err error) string {
	line, listed, ok := strings.Cut(err.Error(), "must be one of the following: ")
	for _, d := range conf.Directives() {
		others, isLonger := strings.CutPrefix(strings.Join(d.Values, ", "), strings.TrimSpace(listed)+", ")
		if ok && isLonger && strings.Contains(strings.ToLower(line), d.Name) {
			return "It may also be one of: " + others
		}
	}
	return ""
}

// directiveByClientFlag has the directives that correspond to flags of redis-cli.
var directiveByClientFlag = map[string]string{"-p": "port", "-h": "bind", "-a": "requirepass", "-s": "unixsocket"}

func hintFor(args []string) string {
	if len(args) == 0 {
		return ""
	}
	if first := args[0]; !strings.ContainsAny(first, "-./") {
		if _, err := os.Stat(first); err != nil {
			var names []string
			for _, t := range tools() {
				names = append(names, t.name)
			}
			return fmt.Sprintf("%q is neither a file nor a tool: the tools are %s. See redoubt --help", first, strings.Join(names, ", "))
		}
	}
	var known []string
	for _, d := range conf.Directives() {
		known = append(append(known, d.Name), d.Aliases...)
	}
	for _, a := range args {
		if name := cmp.Or(directiveByClientFlag[a], strings.TrimPrefix(a, "-")); name != a && slices.Contains(known, name) {
			return fmt.Sprintf("There is no %s; did you mean --%s?", a, name)
		}
		name, ok := strings.CutPrefix(a, "--")
		if !ok || name == "" {
			continue
		}
		name, _, _ = strings.Cut(strings.ToLower(name), " ")
		name, _, _ = strings.Cut(name, "=")
		best, bestDistance := "", typosMax+1
		for _, k := range known {
			if d := editDistance(name, k); d < bestDistance {
				best, bestDistance = k, d
			}
		}
		if best != "" && bestDistance > 0 {
			return fmt.Sprintf("There is no --%s; did you mean --%s?", name, best)
		}
	}
	return ""
}

// editDistance returns how many letters of a must be changed, added or removed to get b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, diagonal+1)
		}
	}
	return row[len(b)]
}
