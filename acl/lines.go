package acl

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redoubt-db/redoubt/internal/textfile"
)

// The line of a user consists of words with spaces between them. A word that contains a space is in
// quotes, with a backslash before each quote and each backslash. Redis never writes such a word.
//
//	alice on #5e88... ~app:* resetchannels -@all +@read (%R~log:* resetchannels -@all +xread)
//	bob on nopass "~my files/*" resetchannels +@all

// ruleWord is a part of a line: the text, and how it was written.
type ruleWord struct{ unquoted, asWritten string }

var errQuotes = errors.New("unbalanced quotes")

// split splits a line into words. Quotes are special at the beginning of a word, and after the
// parenthesis that opens a selector. Elsewhere they are ordinary characters.
func split(line string) (words []ruleWord, err error) {
	const spaces = " \t\r\n"
	for {
		line = strings.TrimLeft(line, spaces)
		if line == "" {
			return words, nil
		}
		text, length := "", 0
		if rest, ok := strings.CutPrefix(line, "("); ok && strings.HasPrefix(rest, `"`) {
			text, length = "(", 1
		}
		if line[length] == '"' {
			inner, n := quoted(line[length:])
			if n == 0 {
				return nil, errQuotes
			}
			text += inner
			length += n
		}
		tail := strings.IndexAny(line[length:]+" ", spaces)
		if length > 0 && strings.Trim(line[length:length+tail], ")") != "" {
			return nil, errQuotes
		}
		words = append(words, ruleWord{text + line[length:length+tail], line[:length+tail]})
		line = line[length+tail:]
	}
}

// quoted returns the quoted text at the beginning of a line, and its length in the line. The length
// is 0 if the closing quote is missing.
func quoted(line string) (text string, length int) {
	var b strings.Builder
	for i := 1; i < len(line); i++ {
		switch {
		case line[i] == '"':
			return b.String(), i + 1
		case line[i] == '\\' && i+1 < len(line):
			i++
		}
		b.WriteByte(line[i])
	}
	return "", 0
}

// quote writes a word so that split reads it back.
func quote(text string) string {
	if text != "" && text[0] != '"' && !strings.Contains(text, " ") {
		return text
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`
}

// ParseUser returns the user that User.String wrote as this line. A newer version may have written
// it, so unknown commands are kept.
func ParseUser(line string) (*User, error) { return Rules{}.read(line) }

// read returns the user of a line, which consists of a name and rules.
func (r Rules) read(line string) (*User, error) {
	words, err := split(line)
	switch {
	case err != nil:
		return nil, err
	case len(words) == 0:
		return nil, ErrSyntax
	}
	return r.Set(r.NewUser(words[0].unquoted), rulesOf(words[1:]))
}

// rulesOf returns the words of a line as arguments of ACL SETUSER. Words of a selector keep their
// quotes, since the selector is split again later.
func rulesOf(words []ruleWord) (rules []string) {
	inside := false
	for _, w := range words {
		if inside = inside || w.asWritten[0] == '('; inside {
			rules = append(rules, w.asWritten)
			inside = !strings.HasSuffix(w.asWritten, ")")
		} else {
			rules = append(rules, w.unquoted)
		}
	}
	return rules
}

// ReadFile reads the users of an ACL file, whose lines begin with the word "user", or with # for a
// comment. The error lists all invalid lines with Redis' texts, and uses path as the file name.
func (r Rules) ReadFile(path, text string) ([]*User, error) {
	text, err := textfile.Decode(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var users []*User
	var problems strings.Builder
	seen := map[string]bool{}
	number := 0
	for line := range strings.SplitSeq(text, "\n") {
		number++
		if line = strings.Trim(line, " \t"); line == "" || line[0] == '#' {
			continue
		}
		name, rules, lineErr := r.parseUserLine(line)
		switch {
		case lineErr != nil:
			fmt.Fprintf(&problems, "%s:%d%s. ", path, number, lineErr)
			continue
		case seen[name]:
			fmt.Fprintf(&problems, "WARNING: Duplicate user '%s' found on line %d. ", name, number)
			continue
		}
		seen[name] = true
		u, r := r.NewUser(name), r.forWords(rules)
		for _, rule := range rules { // one by one, so that the error lists all wrong ones
			next, err := r.Set(u, []string{rule})
			if err == nil {
				u = next
				continue
			}
			err = errors.Unwrap(err)
			if errors.Is(err, ErrUnknown) {
				err = fmt.Errorf("Error in applying operation '%s': %w", rule, err)
			}
			fmt.Fprintf(&problems, "%s:%d: %s. ", path, number, err)
		}
		users = append(users, u)
	}
	if problems.Len() > 0 {
		return nil, errors.New(problems.String() +
			"WARNING: ACL errors detected, no change to the previously active ACL rules was performed")
	}
	return users, nil
}

// parseUserLine parses a line of an ACL file. ReadFile prints lineErr directly after the line
// number.
func (r Rules) parseUserLine(line string) (name string, rules []string, lineErr error) {
	words, err := split(line)
	if err != nil {
		return "", nil, fmt.Errorf(": %w", err)
	}
	if len(words) < 2 || words[0].unquoted != "user" {
		return "", nil, errors.New(" should start with user keyword followed by the username")
	}
	if !ValidName(words[1].unquoted) {
		return "", nil, fmt.Errorf(": username '%s' contains invalid characters", words[1].unquoted)
	}
	if rules, err = joinSelectors(rulesOf(words[2:])); err != nil {
		return "", nil, errors.New(": Unmatched parenthesis in selector definition")
	}
	return words[1].unquoted, rules, nil
}
