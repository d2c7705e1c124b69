package watch

import (
	"bytes"
	"strconv"

	"github.com/redoubt-db/redoubt/internal/glob"
)

// Name is the parsed form of the special key that a client passes instead of a stream's key, to
// read the change feed:
//
//	__changes__                          all changes
//	__changes+prev+progress__            all changes with previous values, and progress entries
//	__changes+keys__@0__                 changes of database 0, without values
//	__changes__@0__:user:*               changes of database 0 to keys that match a pattern
//	__changes__:user:*                   changes of any database to keys that match a pattern
type Name struct {
	Prev     bool
	Keys     bool
	Progress bool
	Filter
}

const (
	namePrefix = "__changes"
	nameEnd    = "__"
)

// IsName reports whether a key names the change feed. It checks only how the key begins. Parse
// checks the whole key.
func IsName(key []byte) bool {
	rest, ok := bytes.CutPrefix(key, []byte(namePrefix))
	return ok && (bytes.HasPrefix(rest, []byte(nameEnd)) || bytes.HasPrefix(rest, []byte("+")))
}

// Parse parses a key as a Name. ok is false if the key is not valid. The Name refers to the memory
// of key, which must not change afterwards.
func Parse(key []byte) (n Name, ok bool) {
	rest, ok := bytes.CutPrefix(key, []byte(namePrefix))
	options, rest, terminated := bytes.Cut(rest, []byte(nameEnd))
	if !ok || !terminated || len(options) > 0 && options[0] != '+' {
		return n, false
	}
	if len(options) > 0 {
		for _, option := range bytes.Split(options[1:], []byte("+")) {
			switch string(option) {
			case "prev":
				n.Prev = true
			case "keys":
				n.Keys = true
			case "progress":
				n.Progress = true
			default:
				return n, false
			}
		}
	}
	n.anyDatabase = true
	if len(rest) > 0 && rest[0] == '@' {
		number, after, terminated := bytes.Cut(rest[1:], []byte(nameEnd))
		db, err := strconv.ParseUint(string(number), 10, 31)
		if !terminated || err != nil {
			return n, false
		}
		n.anyDatabase, n.database, rest = false, uint32(db), after
	}
	n.anyKey = len(rest) == 0
	if !n.anyKey {
		if rest[0] != ':' {
			return n, false
		}
		n.pattern = rest[1:]
		n.prefix, n.exact = glob.LiteralPrefix(n.pattern)
	}
	return n, true
}

// Filter selects changes by database and key.
type Filter struct {
	anyDatabase bool
	database    uint32
	anyKey      bool
	pattern     []byte
	prefix      []byte // the literal beginning of the pattern, which is compared first
	exact       bool   // the prefix is the whole pattern
}

// Pattern returns the pattern that keys have to match, or "*" if the filter selects all keys.
func (f *Filter) Pattern() []byte {
	if f.anyKey {
		return []byte("*")
	}
	return f.pattern
}

// selects reports whether the filter selects a change of the block. A change of a whole database
// matches every pattern, because the database may have had keys that match.
func (f *Filter) selects(b *Block, c *Change, e *readBudget) bool {
	if !f.anyDatabase && !c.AllDatabases && c.Database != f.database && !(c.Swap && c.OtherDatabase == f.database) {
		return false
	}
	if f.anyKey || c.WholeDatabase {
		return true
	}
	key := b.Text[c.KeyAt:c.KeyEnd]
	if f.exact {
		return string(key) == string(f.prefix)
	}
	return bytes.HasPrefix(key, f.prefix) && e.matches(f.pattern, key)
}
