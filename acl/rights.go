package acl

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/redoubt-db/redoubt/internal/glob"
)

// Rights hold what a user may do, in a form that is quick to check. They never change, so any goroutine may use them. The zero value allows nothing.
type Rights struct {
	selectors []compiled
	limited   []inDatabases // nil unless the user is limited to some databases: see databases.go
	commands  *Commands     // set with limited
}

// compiled is a selector in this form.
type compiled struct {
	whole       bits
	first       map[int][]string // by command, in small letters; nil where there are none
	keys        []matcher
	channels    []matcher
	allKeys     bool
	allChannels bool
}

// matcher is a pattern whose literal beginning is compared first. Most patterns are a name, or the beginning of names, and most do not match. Comparing the
// first eight bytes tells that.
type matcher struct {
	head    uint64 // the first eight bytes of prefix
	mask    uint64 // the bits of head that prefix fills
	access  Access
	rest    rest
	prefix  string // the beginning of all names that match
	pattern []byte
}

// rest says what may stand behind the prefix.
type rest uint8

const (
	nothing  rest = iota + 1 // the prefix is the only match
	anything                 // the pattern is the prefix and a star
	searched                 // the whole pattern has to be tried
)

func newMatcher(pattern string, access Access) matcher {
	text := []byte(pattern)
	prefix, exact := glob.LiteralPrefix(text)
	m := matcher{prefix: string(prefix), rest: searched, pattern: text, access: access, head: head(prefix)}
	for i := range min(len(prefix), 8) {
		m.mask |= 0xff << (8 * i)
	}
	switch {
	case exact:
		m.rest = nothing
	case pattern == m.prefix+"*":
		m.rest = anything
	}
	return m
}

// head is the first eight bytes of a name, with zeros behind a shorter one.
func head(name []byte) (first uint64) {
	if len(name) >= 8 {
		return binary.LittleEndian.Uint64(name)
	}
	for i, b := range name {
		first |= uint64(b) << (8 * i)
	}
	return first
}

func (m *matcher) matches(name []byte) bool {
	if len(name) < len(m.prefix) || string(name[:len(m.prefix)]) != m.prefix {
		return false
	}
	return m.rest == anything || m.rest == nothing && len(name) == len(m.prefix) || m.rest == searched && glob.Match(m.pattern, name)
}

// Rights returns what the user may do with these commands. Nil means everything.
func (c *Commands) Rights(u *User) *Rights {
	r := &Rights{}
	for i := range u.Selectors {
		s := &u.Selectors[i]
		if s.allKeys() && s.allChannels() && s.allCommands() && s.Databases == nil {
			return nil
		}
		r.selectors = append(r.selectors, c.compile(s))
	}
	if u.LimitsDatabases() {
		c.limit(r, u)
	}
	return r
}

func (c *Commands) compile(s *Selector) compiled {
	allowed := c.allowed(s)
	out := compiled{whole: allowed.whole, allKeys: s.allKeys(), allChannels: s.allChannels()}
	for f := range allowed.first {
		if out.first == nil {
			out.first = map[int][]string{}
		}
		out.first[f.id] = append(out.first[f.id], f.arg) // their order does not matter
	}
	for _, k := range s.Keys {
		out.keys = append(out.keys, newMatcher(k.Pattern, k.Access))
	}
	for _, pattern := range s.Channels {
		out.channels = append(out.channels, newMatcher(pattern, 0))
	}
	return out
}

// allowed returns the commands that the selector's rules allow.
func (c *Commands) allowed(s *Selector) set {
	allowed := c.none()
	for _, rule := range s.Commands {
		c.apply(&allowed, rule)
	}
	return allowed
}

// Use is an argument of a command that needs a permission, and how the command uses it.
type Use struct {
	At  int
	For Access
}

// Verdict says whether a command is allowed, and which permission is missing if it is not.
type Verdict struct {
	Missing Missing
	At      int // the argument that is a forbidden key or channel
}

// Missing is the permission that a user lacks for a command.
type Missing uint8

// If no selector allows a command, the one that came closest gives the reason. Later values are closer.
const (
	Nothing            Missing = iota // the command is allowed
	CommandPermission                 // the user may not run the command at all
	KeyPermission                     // it may, but not with this key
	ChannelPermission                 // it may, but not with this channel
	EveryKeyPermission                // it may, but not with this option, since it may not read all keys

	DatabasePermission // no selector has the databases that the command uses
)

// Judge tells whether the user may run a command. Args are the whole command, and uses the arguments that are keys and channels.
func (r *Rights) Judge(id int, args [][]byte, uses []Use) Verdict {
	worst := Verdict{Missing: CommandPermission}
	for i := range r.selectors {
		v := r.selectors[i].judge(id, args, uses)
		if v.Missing == Nothing {
			return v
		}
		if v.Missing > worst.Missing || v.Missing == worst.Missing && v.At > worst.At {
			worst = v
		}
	}
	return worst
}

func (s *compiled) judge(id int, args [][]byte, uses []Use) Verdict {
	if !s.whole.has(id) && !s.allowsFirst(id, args) {
		return Verdict{Missing: CommandPermission}
	}
	if !s.allKeys {
		for _, u := range uses {
			if u.For&notKey == 0 && !s.allowsUse(args, u) {
				return Verdict{KeyPermission, u.At}
			}
		}
	}
	if !s.allChannels {
		for _, u := range uses {
			if u.For&(Channel|Pattern) != 0 && !s.allowsChannel(args[u.At], u.For == Pattern) {
				return Verdict{ChannelPermission, u.At}
			}
		}
	}
	for _, u := range uses {
		if u.For == EveryKey && !s.readsAll([]byte("*")) {
			return Verdict{EveryKeyPermission, u.At}
		}
	}
	return Verdict{}
}

func (s *compiled) allowsFirst(id int, args [][]byte) bool {
	if s.first == nil || len(args) < 2 {
		return false
	}
	for _, arg := range s.first[id] {
		if strings.EqualFold(arg, string(args[1])) {
			return true
		}
	}
	return false
}

func (s *compiled) allowsKey(key []byte, access Access) bool {
	first := head(key)
	for i := range s.keys {
		if m := &s.keys[i]; first&m.mask == m.head && m.access&access == access && m.matches(key) {
			return true
		}
	}
	return false
}

// allowsChannel reports whether messages of a channel may be sent or received. A pattern must be equal to one of the allowed patterns.
func (s *compiled) allowsChannel(name []byte, isPattern bool) bool {
	if s.allChannels {
		return true
	}
	for i := range s.channels {
		m := &s.channels[i]
		if isPattern && bytes.Equal(name, m.pattern) || !isPattern && m.matches(name) {
			return true
		}
	}
	return false
}

// Hears reports whether the user may listen to a channel, or to all channels that match a pattern, with any command.
func (r *Rights) Hears(name []byte, isPattern bool) bool {
	for i := range r.selectors {
		if r.selectors[i].allowsChannel(name, isPattern) {
			return true
		}
	}
	return false
}

// ReadsAll reports whether the user may read every key that matches a pattern, with a command that the user may run. True is certain. False may be
// wrong, since an allowed pattern such as "a*b" is not compared by its meaning: it must be equal to the pattern.
func (r *Rights) ReadsAll(id int, args [][]byte, pattern []byte) bool {
	for i := range r.selectors {
		s := &r.selectors[i]
		if (s.whole.has(id) || s.allowsFirst(id, args)) && s.readsAll(pattern) {
			return true
		}
	}
	return false
}

func (s *compiled) readsAll(pattern []byte) bool {
	if s.allKeys {
		return true
	}
	prefix, exact := glob.LiteralPrefix(pattern)
	for i := range s.keys {
		m := &s.keys[i]
		if m.access&ReadKey == 0 {
			continue
		}
		if bytes.Equal(pattern, m.pattern) || exact && m.matches(prefix) || m.rest == anything && strings.HasPrefix(string(prefix), m.prefix) {
			return true
		}
	}
	return false
}
