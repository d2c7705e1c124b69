package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Errors of rules. The texts are Redis'.
var (
	ErrSyntax  = errors.New("Syntax error")
	ErrUnknown = errors.New("Unknown command or category name in ACL")
	ErrAllKeys = errors.New("Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any " +
		"effect. Try 'resetkeys' to start with an empty list of patterns")
	ErrAllChannels = errors.New("Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any " +
		"effect. Try 'resetchannels' to start with an empty list of channels")
	ErrNoPassword = errors.New("The password you are trying to remove from the user does not exist")
	ErrHash       = errors.New("The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
	ErrFirstArg   = errors.New("Allowing first-arg of a subcommand is not supported")
)

// RuleError says which rule was refused, and why.
type RuleError struct {
	Rule string
	Err  error
}

func (e *RuleError) Error() string {
	rule, _, _ := strings.Cut(e.Rule, "\x00") // up to a NUL, as Redis shows it
	return "Error in ACL SETUSER modifier '" + rule + "': " + e.Err.Error()
}

func (e *RuleError) Unwrap() error { return e.Err }

// Rules apply the words of ACL SETUSER to users.
type Rules struct {
	Commands *Commands
	Channels bool // acl-pubsub-default: new users, new selectors and "reset" allow all channels

	// KeepRedundant keeps rules about commands that have no effect, so that ACL GETUSER shows what
	// was given, as in Redis 7.4.
	KeepRedundant bool

	// KeepWithTxn is KeepRedundant for definitions with the rule +txn. There, a rule that changes
	// no command may still allow or deny a step of TXN.
	KeepWithTxn bool
}

// NewUser returns a user that is disabled and has no permissions.
func (r Rules) NewUser(name string) *User {
	return &User{Name: name, Selectors: []Selector{newSelector(r.Channels)}}
}

// Set returns a copy of the user to which the words of ACL SETUSER are applied.
func (r Rules) Set(u *User, words []string) (*User, error) {
	words, err := joinSelectors(words)
	if err != nil {
		return nil, err
	}
	u, r = u.clone(), r.forWords(words)
	for _, word := range words {
		if err := r.set(u, word); err != nil {
			return nil, &RuleError{word, err}
		}
	}
	for i := range u.Selectors {
		u.Selectors[i].joinAllKeys()
	}
	return u, nil
}

// joinSelectors rejoins selectors that were split at their spaces: "(+get" "~a)" becomes "(+get
// ~a)".
func joinSelectors(words []string) ([]string, error) {
	var whole []string
	for i := 0; i < len(words); i++ {
		word := words[i]
		if strings.HasPrefix(word, "(") {
			begin := i
			for !strings.HasSuffix(word, ")") {
				i++
				if i == len(words) {
					return nil, fmt.Errorf("Unmatched parenthesis in acl selector starting at '%s'.", words[begin])
				}
				word += " " + words[i]
			}
		}
		whole = append(whole, word)
	}
	return whole, nil
}

func (r Rules) set(u *User, word string) error {
	if word == "" {
		return nil
	}
	switch strings.ToLower(word) {
	case "on":
		u.On = true
	case "off":
		u.On = false
	case "nopass":
		u.NoPass, u.Passwords = true, nil
	case "resetpass":
		u.NoPass, u.Passwords = false, nil
	case "sanitize-payload", "skip-sanitize-payload":
		u.Payload = strings.ToLower(word)
	case "clearselectors":
		u.Selectors = u.Selectors[:1]
	case "reset":
		*u = User{Name: u.Name, Payload: "sanitize-payload", Selectors: []Selector{newSelector(r.Channels)}}
	default:
		switch word[0] {
		case '>', '<', '#', '!':
			return u.setPassword(word[0], word[1:])
		case '(':
			return r.addSelector(u, word)
		}
		return r.setSelector(&u.Selectors[0], word)
	}
	return nil
}

// setPassword adds a password, or its hash, or removes it.
func (u *User) setPassword(sign byte, text string) error {
	hash := text
	switch {
	case sign == '>' || sign == '<':
		hash = HashPassword([]byte(text))
	case !isHash(text):
		return ErrHash
	}
	at := slices.Index(u.Passwords, hash)
	if sign == '<' || sign == '!' {
		if at < 0 {
			return ErrNoPassword
		}
		u.Passwords = slices.Delete(u.Passwords, at, at+1)
		return nil
	}
	u.NoPass = false
	if at < 0 {
		u.Passwords = append(u.Passwords, hash)
	}
	return nil
}

func isHash(text string) bool {
	return len(text) == 64 && strings.Trim(text, "0123456789abcdef") == ""
}

func (r Rules) addSelector(u *User, word string) error {
	inner, closed := strings.CutSuffix(word[1:], ")")
	words, err := split(inner)
	if !closed || err != nil {
		return ErrSyntax
	}
	s := newSelector(r.Channels)
	for _, w := range words {
		if err := r.setSelector(&s, w.unquoted); err != nil {
			return err
		}
	}
	u.Selectors = append(u.Selectors, s)
	return nil
}

func (r Rules) setSelector(s *Selector, word string) error {
	switch strings.ToLower(word) {
	case "allkeys":
		word = "~*"
	case "allchannels":
		word = "&*"
	case "allcommands":
		word = "+@all"
	case "nocommands":
		word = "-@all"
	case "resetkeys":
		s.Keys = nil
		return nil
	case "resetchannels":
		s.Channels = nil
		return nil
	case "alldbs":
		s.Databases = nil
		return nil
	case "resetdbs":
		s.Databases = []uint32{}
		return nil
	case "":
		return nil
	}
	if list, ok := strings.CutPrefix(strings.ToLower(word), "db="); ok {
		return s.setDatabases(list)
	}
	switch word[0] {
	case '~', '%':
		return s.addKeys(word)
	case '&':
		return s.addChannel(word[1:])
	case '+', '-':
		return s.setCommand(r.Commands, word, r.KeepRedundant)
	}
	return ErrSyntax
}

// addKeys applies a rule for keys: "~pattern", or "%R~pattern", "%W~pattern" and "%RW~pattern",
// which say what is allowed.
func (s *Selector) addKeys(word string) error {
	letters, pattern, found := strings.Cut(word, "~")
	access := Access(0)
	for _, letter := range strings.ToUpper(strings.TrimPrefix(letters, "%")) {
		bit := map[rune]Access{'R': ReadKey, 'W': WriteKey}[letter]
		if bit == 0 || access&bit != 0 {
			return ErrSyntax
		}
		access |= bit
	}
	if letters == "" {
		access = ReadKey | WriteKey
	}
	switch {
	case !found || access == 0 || !isPattern(pattern):
		return ErrSyntax
	case pattern == "*" && access == ReadKey|WriteKey:
		s.Keys = []KeyPattern{{pattern, access}}
		return nil
	case s.allKeys():
		return ErrAllKeys
	}
	merges := func(k KeyPattern) bool { return k.Pattern == pattern && (pattern != "*" || k.Access == access) }
	if at := slices.IndexFunc(s.Keys, merges); at >= 0 {
		s.Keys[at].Access |= access
		return nil
	}
	s.Keys = append(s.Keys, KeyPattern{pattern, access})
	return nil
}

// joinAllKeys replaces all patterns by ~* if they include both %R~* and %W~*. A line with a pattern
// after ~* could not be read again. It comes last, since Redis accepts patterns after those two.
func (s *Selector) joinAllKeys() {
	if slices.Contains(s.Keys, KeyPattern{"*", ReadKey}) && slices.Contains(s.Keys, KeyPattern{"*", WriteKey}) {
		s.Keys = []KeyPattern{{"*", ReadKey | WriteKey}}
	}
}

func (s *Selector) addChannel(pattern string) error {
	switch {
	case !isPattern(pattern):
		return ErrSyntax
	case pattern == "*":
		s.Channels = []string{pattern}
	case s.allChannels():
		return ErrAllChannels
	case !slices.Contains(s.Channels, pattern):
		s.Channels = append(s.Channels, pattern)
	}
	return nil
}

// isPattern refuses characters that would break the line of a user. Redis refuses spaces too; here
// such a word is written in quotes, see split.
func isPattern(text string) bool { return !strings.ContainsAny(text, "\x00\t\n\v\f\r") }

// setCommand adds a rule about commands and drops older rules that it makes redundant, so that the
// list stays short. Without a table of commands it adds the rule unchecked: it comes from another
// server, which may know more commands.
//
//	-@all +config|get +config       is  -@all +config
//	+@all -memory|doctor -memory    is  +@all -memory
//	-@all +@string +get             is  -@all +@string
//
// With keepRedundant it drops only older rules about the same name or its subcommands, and the last
// example stays as it is.
func (s *Selector) setCommand(c *Commands, word string, keepRedundant bool) error {
	word = strings.ToLower(word)
	if word[1:] == "@all" {
		s.Commands = []string{word}
		return nil
	}
	if c == nil {
		s.Commands = append(s.Commands, word)
		return nil
	}
	if err := c.check(word); err != nil && !namesAbsent(word) {
		return err
	}
	// A rule without effect here may still deny an absent command elsewhere.
	if keepRedundant || namesAbsent(word) || slices.ContainsFunc(s.Commands, namesAbsent) {
		name := word[1:]
		superseded := func(old string) bool { return old[1:] == name || strings.HasPrefix(old[1:], name+"|") }
		s.Commands = append(slices.DeleteFunc(s.Commands, superseded), word)
		return nil
	}
	target := c.allowed(&Selector{Commands: append(slices.Clip(s.Commands), word)})
	remaining := s.Commands[:1:1]
	for _, old := range s.Commands[1:] {
		if !c.supersedes(word, old) {
			remaining = append(remaining, old)
		}
	}
	s.Commands = remaining
	if now := c.allowed(s); !now.equal(&target) {
		s.Commands = append(s.Commands, word)
	}
	return nil
}

// check refuses a rule that names no known command or category.
func (c *Commands) check(rule string) error {
	name := rule[1:]
	if category, ok := strings.CutPrefix(name, "@"); ok {
		if _, known := CategoryNamed(category); !known {
			return ErrUnknown
		}
		return nil
	}
	if _, ok := c.idsByName[name]; ok {
		return nil
	}
	name, arg, isFirst := strings.Cut(name, "|")
	id, known := c.idsByName[name]
	switch {
	case !known || !isFirst:
		return ErrUnknown
	case c.entries[id].subcommandCount > 0:
		if sub, _, more := strings.Cut(arg, "|"); more {
			if _, ok := c.idsByName[name+"|"+sub]; ok {
				return ErrFirstArg
			}
		}
		return ErrUnknown
	case rule[0] == '-' || strings.Contains(arg, "|"):
		return ErrUnknown
	case arg == "" || strings.Contains(arg, " ") || !isPattern(arg):
		return ErrSyntax
	}
	return nil
}

// supersedes reports whether a newer rule makes an older one redundant.
func (c *Commands) supersedes(newer, older string) bool {
	all, first := c.resolve(newer[1:])
	old, _ := c.resolve(older[1:])
	if all == nil || first.arg != "" {
		return false
	}
	isEmpty := true
	for i, word := range old {
		if word&^all[i] != 0 {
			return false
		}
		isEmpty = isEmpty && word == 0
	}
	return !isEmpty
}
