package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"slices"
	"strings"
)

// Default is the name of the user that a client has until it authenticates as another one.
const Default = "default"

// User is one user: its name, its passwords and what it may do. A User never changes. Rules.NewUser
// makes one, and Rules.Set returns a changed copy.
type User struct {
	Name      string
	On        bool       // the user may log in
	NoPass    bool       // any password is accepted
	Payload   string     // sanitize-payload or skip-sanitize-payload, if either was set. Neither has an effect
	Passwords []string   // SHA-256 hashes in hexadecimal, oldest first
	Selectors []Selector // the first holds the user's own rules. A command is allowed if one of them allows all of it
}

// NewDefault returns the default user of a server without ACL configuration. It needs no password
// and may do everything.
func NewDefault() *User {
	return &User{Name: Default, On: true, NoPass: true, Selectors: []Selector{
		{Commands: []string{"+@all"}, Keys: []KeyPattern{{"*", ReadKey | WriteKey}}, Channels: []string{"*"}},
	}}
}

// ValidName reports whether a name is valid for a user. The server reserves names that begin with a
// space for internal records.
func ValidName(name string) bool { return !strings.ContainsAny(name, " \t\n\v\f\r\x00") }

// clone returns a copy that shares no list with u.
func (u *User) clone() *User {
	c := *u
	c.Passwords = slices.Clone(u.Passwords)
	c.Selectors = slices.Clone(u.Selectors)
	for i := range c.Selectors {
		s := &c.Selectors[i]
		s.Commands = slices.Clone(s.Commands)
		s.Keys = slices.Clone(s.Keys)
		s.Channels = slices.Clone(s.Channels)
		s.Databases = slices.Clone(s.Databases)
	}
	return &c
}

// HashPassword returns the form in which a password is stored.
func HashPassword(password []byte) string {
	sum := sha256.Sum256(password)
	return hex.EncodeToString(sum[:])
}

// Admits reports whether the user may log in with a password.
func (u *User) Admits(password []byte) bool {
	if !u.On {
		return false
	}
	if u.NoPass {
		return true
	}
	given, found := []byte(HashPassword(password)), 0
	for _, hash := range u.Passwords {
		found |= subtle.ConstantTimeCompare(given, []byte(hash))
	}
	return found == 1
}

// Open reports whether clients may act as this user without a password.
func (u *User) Open() bool { return u.On && u.NoPass }

// HasRightsOf reports whether two users have the same rules, apart from those about logins.
func (u *User) HasRightsOf(other *User) bool {
	return slices.EqualFunc(u.Selectors, other.Selectors, func(a, b Selector) bool { return slices.Equal(a.words(), b.words()) })
}

// Flags are the user's switches, as ACL GETUSER lists them.
func (u *User) Flags() []string {
	flags := []string{"off"}
	if u.On {
		flags[0] = "on"
	}
	if u.NoPass {
		flags = append(flags, "nopass")
	}
	if u.Payload != "" {
		flags = append(flags, u.Payload)
	}
	return flags
}

// String returns the line of a user, as ACL LIST shows it after the word "user". ParseUser reads
// it.
func (u *User) String() string {
	words := u.Words()
	for i, word := range words {
		if i == 0 || word[0] != '(' {
			words[i] = quote(word)
		}
	}
	return strings.Join(words, " ")
}

// Words are the name and the rules one by one, as Rules.Set takes them.
func (u *User) Words() []string {
	words := append([]string{u.Name}, u.Flags()...)
	for _, hash := range u.Passwords {
		words = append(words, "#"+hash)
	}
	for i := range u.Selectors {
		if i == 0 {
			words = append(words, u.Selectors[i].words()...)
		} else {
			words = append(words, "("+u.Selectors[i].String()+")")
		}
	}
	return words
}

// Access is a set of bits: how a command uses an argument, or which uses a pattern of keys allows.
type Access uint8

// The ways to use an argument. A command that only tells whether a key exists needs neither ReadKey
// nor WriteKey. Any pattern that matches the key allows that.
const (
	ReadKey  Access = 1 << iota // the command returns data of the key
	WriteKey                    // the key is changed
	Channel                     // messages are sent to this channel or received from it
	Pattern                     // messages are received from all channels that match the argument
	EveryKey                    // any key may be read, whatever the argument names: SORT with BY or GET
	// with ReadKey or WriteKey: all keys from this argument up to the next one; an empty one means
	// no upper bound
	Span
	Prefix // with ReadKey or WriteKey: all keys that begin with this argument

	notKey = Channel | Pattern | EveryKey
)

// KeyPattern allows reading or writing the keys that match it, or both.
type KeyPattern struct {
	Pattern string
	Access  Access
}

func (p KeyPattern) String() string {
	switch p.Access {
	case ReadKey:
		return "%R~" + p.Pattern
	case WriteKey:
		return "%W~" + p.Pattern
	}
	return "~" + p.Pattern
}

// Selector is one set of permissions.
type Selector struct {
	Commands []string // rules in order. The first is +@all or -@all
	Keys     []KeyPattern
	Channels []string // patterns

	Databases []uint32 // in order; nil is all, and an empty list is none
}

func newSelector(channels bool) Selector {
	s := Selector{Commands: []string{"-@all"}}
	if channels {
		s.Channels = []string{"*"}
	}
	return s
}

// allKeys reports whether the selector allows all uses of all keys.
func (s *Selector) allKeys() bool {
	return len(s.Keys) == 1 && s.Keys[0] == KeyPattern{"*", ReadKey | WriteKey}
}

// allCommands reports whether the rules begin with +@all and remove nothing.
func (s *Selector) allCommands() bool {
	removes := func(rule string) bool { return strings.HasPrefix(rule, "-") }
	return len(s.Commands) > 0 && s.Commands[0] == "+@all" && !slices.ContainsFunc(s.Commands, removes)
}

func (s *Selector) allChannels() bool { return len(s.Channels) == 1 && s.Channels[0] == "*" }

// KeyRules are the selector's patterns of keys as ACL GETUSER shows them.
func (s *Selector) KeyRules() string {
	words := make([]string, len(s.Keys))
	for i, k := range s.Keys {
		words[i] = quote(k.String())
	}
	return strings.Join(words, " ")
}

// ChannelRules are the selector's patterns of channels as ACL GETUSER shows them.
func (s *Selector) ChannelRules() string {
	words := make([]string, len(s.Channels))
	for i, c := range s.Channels {
		words[i] = quote("&" + c)
	}
	return strings.Join(words, " ")
}

// String returns the rules that make a new selector equal to this one.
func (s *Selector) String() string {
	words := s.words()
	for i, word := range words {
		words[i] = quote(word)
	}
	return strings.Join(words, " ")
}

func (s *Selector) words() (words []string) {
	for _, k := range s.Keys {
		words = append(words, k.String())
	}
	if !s.allChannels() {
		words = append(words, "resetchannels")
	}
	for _, c := range s.Channels {
		words = append(words, "&"+c)
	}
	if s.Databases != nil {
		words = append(words, s.DatabaseRule())
	}
	return append(words, s.Commands...)
}
