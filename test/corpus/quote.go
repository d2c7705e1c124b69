package corpus

import (
	"errors"
	"strings"

	"github.com/redoubt-db/redoubt/resp/words"
)

var errQuote = errors.New("unbalanced quotes")

// splitArgs splits a line into arguments by redis-cli's rules. A word that is "#" alone begins a
// comment.
func splitArgs(line string) (args []string, comment string, err error) {
	b := []byte(line)
	for i := 0; ; {
		rest := strings.TrimLeft(line[i:], " \t")
		switch {
		case rest == "":
			return args, "", nil
		case rest == "#" || strings.HasPrefix(rest, "# "):
			return args, rest[1:], nil
		}
		word, next, ok := words.Next(b, len(line)-len(rest))
		if !ok {
			return nil, "", errQuote
		}
		args, i = append(args, string(word)), next
	}
}
