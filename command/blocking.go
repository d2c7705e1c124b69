package command

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/resp"
)

// A command that may wait returns ErrBlocked beside its reply if it found nothing. It has changed nothing then. Inside MULTI, the client
// gets that reply at once. Elsewhere the client waits until one of the keys in WaitKeys is written, and the command runs again. When its
// time is up, it gets the reply.
var ErrBlocked = errors.New("command: nothing there yet")

// Errors of timeouts.
const (
	errTimeout         Error = "ERR timeout is not a float or out of range"
	errTimeoutNegative Error = "ERR timeout is negative"
)

// Timeout returns how long a command with these arguments may wait, in milliseconds; 0 is for ever. The client gets the error as its reply.
// The handler checks the timeout as well, at the point where Redis does.
func (s *Spec) Timeout(argv [][]byte) (ms int64, err error) {
	if s.Group == streamGroup {
		r, err := args(argv).streamReading(s.Write != nil)
		return r.block, err
	}
	return args(argv).timeout(s.timeoutAt(argv))
}

// WithTimeout returns the arguments of a command that waits, with another timeout in milliseconds. It does not change argv.
func (s *Spec) WithTimeout(argv [][]byte, ms int64) [][]byte {
	own := slices.Clone(argv)
	if s.Group == streamGroup {
		r, _ := args(argv).streamReading(s.Write != nil)
		own[r.blockAt] = strconv.AppendInt(nil, ms, 10)
	} else {
		own[s.timeoutAt(argv)] = strconv.AppendFloat(nil, float64(ms)/1000, 'f', 3, 64)
	}
	return own
}

// Waits reports whether a command that may wait does so with these arguments if it finds nothing.
func (s *Spec) Waits(argv [][]byte) bool {
	if s.Group != streamGroup {
		return s.Flags&Blocking != 0
	}
	r, err := args(argv).streamReading(s.Write != nil)
	return err == nil && r.blocks
}

// ReadsFor returns the consumer group for which XREADGROUP reads. It is nil for other commands.
func (s *Spec) ReadsFor(argv [][]byte) []byte {
	if s.Group != streamGroup {
		return nil
	}
	r, _ := args(argv).streamReading(true)
	return r.group
}

func (s *Spec) timeoutAt(argv [][]byte) int {
	if s.TimeoutAt < 0 {
		return len(argv) + s.TimeoutAt
	}
	return s.TimeoutAt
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

// WaitKeys returns the keys from which the command takes something. A client that waits tries again when one of them is written.
func (s *Spec) WaitKeys(argv [][]byte) (keys [][]byte) {
	for _, p := range s.Keys.Positions(nil, argv) {
		if s.accessOf(p, argv) != pushAccess {
			keys = append(keys, argv[p])
		}
	}
	return keys
}

// WaitFor returns the command of a waiting client for one of its keys alone. When that key is written, the client is served from it,
// whatever has become of the keys named before it.
//
//	BLPOP a b c 5      b    BLPOP b 5
//	BLMPOP 5 2 a b LEFT     b    BLMPOP 5 1 b LEFT
//	BLMOVE a b LEFT LEFT 5  a    the same
func (s *Spec) WaitFor(argv [][]byte, key []byte) [][]byte {
	keys := s.Keys.Positions(nil, argv)
	if len(s.Keys.Specs) > 0 || len(keys) < 2 {
		return argv
	}
	first, last := keys[0], keys[len(keys)-1]
	own := append([][]byte(nil), argv[:first]...)
	if s.Keys.Counted > 0 {
		own[s.Keys.Counted] = []byte{'1'}
	}
	return append(append(own, key), argv[last+1:]...)
}

// PutKeys returns the keys to which the command may add elements that a client waits for.
func (s *Spec) PutKeys(argv [][]byte) (keys [][]byte) {
	for _, p := range s.Keys.Positions(nil, argv) {
		access := s.accessOf(p, argv)
		if strings.HasPrefix(access, "OW") || s.Group != "generic" && (strings.Contains(access, "insert") || strings.Contains(access, "update")) {
			keys = append(keys, argv[p])
		}
	}
	return keys
}

// Takes returns how many elements the command takes at most, and the least number that it needs to take any.
func (s *Spec) Takes(argv [][]byte) (least, most int) {
	a, n := args(argv), len(argv)
	if s.Group == streamGroup {
		r, _ := a.streamReading(true)
		return 1, min(r.count, math.MaxInt32)
	}
	if s.Name == "LMOVEM" || s.Name == "BLMOVEM" {
		m, err := a.moving(n - 3)
		switch {
		case n < 8 || err != nil: // the number is missing or invalid
			return 1, 1
		case m.exactly:
			return m.n, m.n
		}
		return 1, m.n
	}
	if s.Keys.Counted > 0 && n > 2 && a.Is(n-2, "COUNT") {
		if count, ok := parseInt(argv[n-1]); ok && count > 0 {
			return 1, int(min(count, math.MaxInt32))
		}
	}
	return 1, 1
}

// Brings returns how many elements a command may add to a key on which clients wait, and how many of them are certain unless it fails. If
// only running the command can tell, it returns 1 and 0.
func (s *Spec) Brings(argv [][]byte) (most, certain int) {
	a := args(argv)
	switch s.Name {
	case "LPUSH", "RPUSH":
		return a.Len() - 2, a.Len() - 2
	case "LPUSHX", "RPUSHX", "LINSERT", "LSET": // they add only to lists that exist, and nobody waits for those
		return 0, 0
	case "LMOVEM", "BLMOVEM":
		_, most = s.Takes(argv)
		return most, 0
	case "ZINCRBY":
		return 1, 1
	case "XADD":
		if o, err := a.streamOptions(true); err == nil && !o.trims && !o.noMake && o.producer == nil {
			return 1, 1
		}
		return 1, 0
	case "ZADD", "GEOADD":
		at := 2
		for ; at < a.Len(); at++ {
			if a.Is(at, "XX") {
				return 0, 0
			}
			if !a.Is(at, "NX") && !a.Is(at, "GT") && !a.Is(at, "LT") && !a.Is(at, "CH") && !a.Is(at, "INCR") {
				break
			}
		}
		per := 2
		if s.Name == "GEOADD" {
			per = 3
		}
		most = (a.Len() - at) / per
		return most, min(most, 1) // the others may name the same member again
	}
	return 1, 0
}

// Access words for keys from which a command takes something, and for their destination.
const (
	popAccess  = "RW access delete"
	pushAccess = "RW insert"
)

// orBlock returns the results of a command that may wait: its reply, and ErrBlocked if it found nothing.
func orBlock(v resp.Value, found bool) (resp.Value, error) {
	if !found {
		return v, ErrBlocked
	}
	return v, nil
}
