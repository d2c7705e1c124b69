package command

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// ErrBlocked is returned together with the reply by a blocking command that found nothing. Inside
// MULTI, the client gets the reply at once. Otherwise the client waits until one of the
// BlockingKeys is written, and the command runs again. The client gets the reply when the timeout
// expires.
var ErrBlocked = errors.New("command: nothing there yet")

// KeepsChanges reports whether the changes of a write stay although its handler has returned err.
// That holds only for an XREADGROUP that blocks, which has recorded its consumer.
func (s *Spec) KeepsChanges(tx *keyspace.Tx, err error) bool {
	return err == ErrBlocked && s.Flags&BlockOption != 0 && tx.Since(keyspace.SemanticsOfIdleConsumers)
}

// Errors of timeouts.
const (
	errTimeout         Error = "ERR timeout is not a float or out of range"
	errTimeoutNegative Error = "ERR timeout is negative"
)

// Timeout returns how long a command with these arguments may block, in milliseconds; 0 means
// forever. An error is the reply to the client. The handler checks the timeout as well, at the same
// point as Redis.
func (s *Spec) Timeout(argv [][]byte) (ms int64, err error) {
	if s.Flags&BlockOption != 0 {
		r, err := args(argv).readArgs(s.Write != nil)
		return r.blockMillis, err
	}
	return args(argv).timeout(s.timeoutAt(argv))
}

// WithTimeout returns the arguments of a blocking command with a different timeout, in
// milliseconds. It does not change argv.
func (s *Spec) WithTimeout(argv [][]byte, ms int64) [][]byte {
	result := slices.Clone(argv)
	if s.Flags&BlockOption != 0 {
		r, _ := args(argv).readArgs(s.Write != nil)
		result[r.blockArgIndex] = strconv.AppendInt(nil, ms, 10)
	} else {
		result[s.timeoutAt(argv)] = strconv.AppendFloat(nil, float64(ms)/1000, 'f', 3, 64)
	}
	return result
}

// Blocks reports whether the command blocks with these arguments if it finds nothing.
func (s *Spec) Blocks(argv [][]byte) bool {
	if s.Flags&BlockOption == 0 {
		return s.Flags&Blocking != 0
	}
	r, err := args(argv).readArgs(s.Write != nil)
	return err == nil && r.blocks
}

// ConsumerGroup returns the consumer group of XREADGROUP, and nil for other commands.
func (s *Spec) ConsumerGroup(argv [][]byte) []byte {
	if s.Flags&BlockOption == 0 {
		return nil
	}
	r, _ := args(argv).readArgs(true)
	return r.group
}

func (s *Spec) timeoutAt(argv [][]byte) int {
	if s.TimeoutArgIndex < 0 {
		return len(argv) + s.TimeoutArgIndex
	}
	return s.TimeoutArgIndex
}

func (a args) timeout(i int) (ms int64, err error) {
	f, ok := parseFloat(a[i])
	if !ok {
		return 0, errTimeout
	}
	f = math.Ceil(f * 1000)
	if f < 0 || f >= 1<<63 { // a number that is too large overflows in Redis and becomes negative
		return 0, errTimeoutNegative
	}
	return int64(min(f, math.MaxInt64/2)), nil
}

// BlockingKeys returns the keys from which the command takes elements. A blocked client retries
// when one of them is written.
func (s *Spec) BlockingKeys(argv [][]byte) (keys [][]byte) {
	for _, p := range s.Keys.Positions(nil, argv) {
		if s.accessOf(p, argv) != pushAccess {
			keys = append(keys, argv[p])
		}
	}
	return keys
}

// ArgsForKey returns the command of a blocked client, restricted to one of its keys. When that key
// is written, the client is served from it, regardless of the keys listed before it.
//
//	BLPOP a b c 5           b    BLPOP b 5
//	BLMPOP 5 2 a b LEFT     b    BLMPOP 5 1 b LEFT
//	BLMOVE a b LEFT LEFT 5  a    unchanged
func (s *Spec) ArgsForKey(argv [][]byte, key []byte) [][]byte {
	keys := s.Keys.Positions(nil, argv)
	if len(s.Keys.Specs) > 0 || len(keys) < 2 {
		return argv
	}
	first, last := keys[0], keys[len(keys)-1]
	result := append([][]byte(nil), argv[:first]...)
	if s.Keys.NumKeysArgIndex > 0 {
		result[s.Keys.NumKeysArgIndex] = []byte{'1'}
	}
	return append(append(result, key), argv[last+1:]...)
}

// ElementTypes returns the types of the keys on which the command blocks, or to which it may add
// elements that a blocked client waits for. They follow from its ACL category.
func (s *Spec) ElementTypes() []mvcc.Type {
	switch {
	case s.Flags&AnyType != 0:
		return []mvcc.Type{mvcc.List, mvcc.ZSet, mvcc.Stream}
	case s.ACLCategories&acl.List != 0:
		return []mvcc.Type{mvcc.List}
	case s.ACLCategories&(acl.SortedSet|acl.Geo) != 0:
		return []mvcc.Type{mvcc.ZSet}
	case s.ACLCategories&acl.Stream != 0:
		return []mvcc.Type{mvcc.Stream}
	}
	return nil
}

// PushKeys returns the keys to which the command may add elements that a blocked client waits for.
func (s *Spec) PushKeys(argv [][]byte) (keys [][]byte) {
	editsElements := s.ACLCategories&acl.Keyspace == 0 // EXPIRE also updates its key
	for _, p := range s.Keys.Positions(nil, argv) {
		access := s.accessOf(p, argv)
		if strings.HasPrefix(access, "OW") || editsElements && (strings.Contains(access, "insert") || strings.Contains(access, "update")) {
			keys = append(keys, argv[p])
		}
	}
	return keys
}

// PopRange returns the minimum number of elements that a blocking command needs in order to take
// any, and the maximum number that it takes.
func (s *Spec) PopRange(argv [][]byte) (lo, hi int) {
	if s.WriteSize.popRange == nil {
		return 1, 1
	}
	return s.WriteSize.popRange(argv)
}

// PushCount returns the result of PushedElements, or 1 and 0 if the command has none.
func (s *Spec) PushCount(argv [][]byte) (possible, certain int) {
	if s.PushedElements == nil {
		return 1, 0
	}
	return s.PushedElements(argv)
}

func pushesAll(argv [][]byte) (possible, certain int) { return len(argv) - 2, len(argv) - 2 }
func pushesOne([][]byte) (possible, certain int)      { return 1, 1 }

// pushesNone is for commands that only add to existing lists, on which no client is blocked.
func pushesNone([][]byte) (possible, certain int) { return 0, 0 }

func pushesMoved(argv [][]byte) (possible, certain int) {
	_, possible = moveRange(argv)
	return possible, 0
}

func pushesEntry(argv [][]byte) (possible, certain int) {
	if o, err := args(argv).streamOptions(true); err == nil && !o.hasTrim && !o.noMkStream && o.producerID == nil {
		return 1, 1
	}
	return 1, 0
}

// pushesMembers returns Spec.PushedElements of a command with the options of ZADD.
func pushesMembers(argsPerMember int) func(argv [][]byte) (possible, certain int) {
	return func(argv [][]byte) (possible, certain int) {
		a, at := args(argv), 2
		for ; at < a.Len(); at++ {
			if a.Is(at, "XX") {
				return 0, 0
			}
			if !a.Is(at, "NX") && !a.Is(at, "GT") && !a.Is(at, "LT") && !a.Is(at, "CH") && !a.Is(at, "INCR") {
				break
			}
		}
		possible = (a.Len() - at) / argsPerMember
		return possible, min(possible, 1) // the others may name the same member again
	}
}

// Access flags of the keys from which a command takes elements, and of their destination.
const (
	popAccess  = "RW access delete"
	pushAccess = "RW insert"
)

// orBlock returns the results of a blocking command: its reply, and ErrBlocked if it found nothing.
func orBlock(v resp.Value, found bool) (resp.Value, error) {
	if !found {
		return v, ErrBlocked
	}
	return v, nil
}
