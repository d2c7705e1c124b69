package watch

import (
	"bytes"
	"strconv"

	"github.com/redoubt-db/redoubt/internal/glob"
)

// FeedKey is the parsed form of the special key that a client passes instead of a stream's key, to
// read the change feed:
//
//	__changes__                          all changes
//	__changes+prev+progress__            all changes with previous values, and progress entries
//	__changes+keys__@0__                 changes of database 0, without values
//	__changes__@0__:user:*               changes of database 0 to keys that match a pattern
//	__changes__:user:*                   changes of any database to keys that match a pattern
type FeedKey struct {
	WithOldValues bool
	KeysOnly      bool
	WithProgress  bool
	ChangeFilter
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

// Parse parses a key as a FeedKey. ok is false if the key is not valid. The FeedKey refers to the
// memory of key, which must not change afterwards.
func Parse(key []byte) (n FeedKey, ok bool) {
	rest, ok := bytes.CutPrefix(key, []byte(namePrefix))
	options, rest, terminated := bytes.Cut(rest, []byte(nameEnd))
	if !ok || !terminated || len(options) > 0 && options[0] != '+' {
		return n, false
	}
	if len(options) > 0 {
		for _, option := range bytes.Split(options[1:], []byte("+")) {
			switch string(option) {
			case "prev":
				n.WithOldValues = true
			case "keys":
				n.KeysOnly = true
			case "progress":
				n.WithProgress = true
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
		n.anyDatabase = false
		n.database = uint32(db)
		rest = after
	}
	n.anyKey = len(rest) == 0
	if !n.anyKey {
		if rest[0] != ':' {
			return n, false
		}
		n.keyPattern = rest[1:]
		n.literalPrefix, n.patternIsLiteral = glob.LiteralPrefix(n.keyPattern)
	}
	return n, true
}

// ChangeFilter selects changes by database and key.
type ChangeFilter struct {
	anyDatabase      bool
	database         uint32
	anyKey           bool
	keyPattern       []byte
	literalPrefix    []byte // the literal beginning of the pattern, which is compared first
	patternIsLiteral bool   // the prefix is the whole pattern
}

// Pattern returns the pattern that keys have to match, or "*" if the filter selects all keys.
func (f *ChangeFilter) Pattern() []byte {
	if f.anyKey {
		return []byte("*")
	}
	return f.keyPattern
}

// selects reports whether the filter selects a change of the block. A change of a whole database
// matches every pattern, because the database may have had keys that match.
func (f *ChangeFilter) selects(b *ChangeBlock, c *Change, e *feedReadUsage) bool {
	if !f.anyDatabase && !c.AllDatabases && c.Database != f.database && !(c.IsDBSwap && c.OtherDatabase == f.database) {
		return false
	}
	if f.anyKey || c.WholeDatabase {
		return true
	}
	key := b.EncodedFields[c.KeyOffset:c.KeyEndOffset]
	if f.patternIsLiteral {
		return string(key) == string(f.literalPrefix)
	}
	return bytes.HasPrefix(key, f.literalPrefix) && e.matches(f.keyPattern, key)
}
