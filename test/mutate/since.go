package main

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
)

// changesSince returns the possible changes of the product's lines that are new since a commit.
func changesSince(commit string) ([]change, error) {
	diff, err := exec.Command("git", "diff", "--unified=0", "--no-prefix", "--no-color", commit, "--",
		"*.go", ":!test", ":!bench", ":!examples").Output()
	if err != nil {
		return nil, fmt.Errorf("git diff %s: %w", commit, err)
	}
	lines := newLines(string(diff))
	changes, err := changesIn(slices.Sorted(maps.Keys(lines)))
	return slices.DeleteFunc(changes, func(c change) bool { return !slices.Contains(lines[c.at.Filename], c.at.Line) }), err
}

// newLines returns the numbers of the lines that a diff without context adds to each file.
func newLines(diff string) map[string][]int {
	lines := map[string][]int{}
	var path, oldRange string
	var next int
	for line := range strings.Lines(diff) {
		switch {
		case strings.HasPrefix(line, "+++ "):
			path = strings.TrimSpace(line[len("+++ "):])
		case strings.HasPrefix(line, "@@ "):
			_, _ = fmt.Sscanf(line, "@@ %s +%d", &oldRange, &next) // git has written it
		case strings.HasPrefix(line, "+"):
			lines[path] = append(lines[path], next)
			next++
		}
	}
	return lines
}
