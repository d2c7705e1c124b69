package conf

import (
	"errors"

	"github.com/redoubt-db/redoubt/resp/words"
)

// ErrUnbalancedQuotes is a quote that is never closed, or one that is closed in the middle of a
// word.
var ErrUnbalancedQuotes = errors.New("Unbalanced quotes in configuration line")

// SplitArgs splits a line into words by the rules of isMultiword.Append. The words are the
// caller's.
func SplitArgs(line string) ([]string, error) {
	parts, ok := words.Append(nil, []byte(line))
	if !ok {
		return nil, ErrUnbalancedQuotes
	}
	var args []string
	for _, p := range parts {
		args = append(args, string(p))
	}
	return args, nil
}

// Quote writes s so that SplitArgs reads it back as one word.
func Quote(s string) string { return words.Quote(s) }
