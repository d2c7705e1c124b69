package lint

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestPlainEnglish: comments name a person or a thing where "who" alone would stand: "clients that
// wait", not "who waits".
func TestPlainEnglish(t *testing.T) {
	for _, s := range sources(t) {
		for _, group := range s.Comments {
			if found := loneWho(group.Text()); found != "" {
				t.Errorf("%s: %q has no noun in front of it", s.at(group), found)
			}
		}
	}
}

var who = regexp.MustCompile(`(?i)^who(ever|m|mever)?\b`)

// loneWho returns the first "who" of a text that does not follow a noun, with the words around it.
// Every word that is not listed below counts as a noun.
func loneWho(text string) string {
	notNouns := strings.Fields("a all an and are as ask asks at be but by for from had has have if in is keep keeps know knows let lets " +
		"make makes " +
		"of on or say says see show shows so tell tells than that the then to was were what when where with")
	words := strings.Fields(text)
	for i, word := range words {
		if !who.MatchString(strings.TrimLeft(word, "(")) {
			continue
		}
		ends := ".:;()"
		if len(word) > len("who") {
			ends += ","
		}
		if i == 0 || strings.HasPrefix(word, "(") || strings.ContainsAny(words[i-1][len(words[i-1])-1:], ends) ||
			slices.Contains(notNouns, strings.ToLower(words[i-1])) {
			return strings.Join(words[max(0, i-1):min(len(words), i+3)], " ")
		}
	}
	return ""
}

func TestLoneWho(t *testing.T) {
	for text, want := range map[string]string{
		"a client who waits":         "",
		"the user, who waits":        "",
		`"who" is a word`:            "",
		"the whole of it":            "",
		"Who waits is told.":         "Who waits is",
		"it is for who waits":        "for who waits",
		"a lock, whoever has it":     "lock, whoever has it",
		"those who wait (who do so)": "wait (who do so)",
	} {
		if got := loneWho(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
