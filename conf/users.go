package conf

import (
	"fmt"
	"strings"
)

// WriteUsers replaces the file of users, atomically and durably, as Rewrite does with the
// configuration.
func (s *Set) WriteUsers(path, text string) error {
	if err := replaceFile(path, text); err != nil {
		return fmt.Errorf("write %s: %s", path, systemErrorText(err))
	}
	s.files.record(path, text)
	return nil
}

// putUsers writes the user lines. If users is nil, the file keeps its own.
func (r *configRewriter) putUsers(users [][]string) {
	if users == nil {
		return
	}
	for _, words := range users {
		quoted := make([]string, len(words))
		for i, word := range words {
			quoted[i] = word
			if split, err := SplitArgs(word); err != nil || len(split) != 1 || split[0] != word {
				quoted[i] = Quote(word)
			}
		}
		r.put("user", "user "+strings.Join(quoted, " "), true)
	}
	for _, spare := range r.reusableLinesByName["user"] {
		r.lines[spare] = ""
	}
}
