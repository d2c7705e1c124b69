package large

import (
	"bytes"
	"math"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// Kind says why a write with few arguments may be large.
type Kind uint8

const (
	Searches Kind = iota + 1 // it scans or removes any number of elements of its keys
	Pops                     // it pops as many elements as an argument says
	Combines                 // it builds a key from other keys
	Restores                 // it builds a key from a dump
	Script                   // it may do anything
)

// KindOf returns the kind of a command, or 0 if only many arguments make it large.
func KindOf(s *command.Spec) Kind {
	switch {
	case s.Write == nil, s.Keys.None(): // FUNCTION RESTORE has the name RESTORE too
		return 0
	case s.RunsScript():
		return Script
	}
	switch s.Name {
	case "RESTORE":
		return Restores
	case "SPOP", "ZPOPMIN", "ZPOPMAX", "ZMPOP", "BZMPOP", "LPOP", "RPOP", "LMPOP", "BLMPOP", "LMOVEM", "BLMOVEM", "XREADGROUP",
		"XAUTOCLAIM":
		return Pops
	case "ZREMRANGEBYSCORE", "ZREMRANGEBYRANK", "ZREMRANGEBYLEX", "LREM", "LINSERT", "PFMERGE", "DELCONSUMER", "DESTROY":
		return Searches
	case "COPY", "BITOP", "SORT", "SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE", "ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE", "ZRANGESTORE",
		"GEOSEARCHSTORE", "GEORADIUS", "GEORADIUSBYMEMBER":
		return Combines
	}
	return 0
}

// Route is how a request reaches the log; 0 means unchanged. A MULTI block takes the highest route
// of its commands.
type Route uint8

const (
	BoundedAttempt Route = iota + 1 // apply finds out whether it is large
	Background                      // it is large: see Runner
)

// NoLimit is the number of changes that turns background requests off: all requests go to the log
// unchanged.
const NoLimit = math.MaxInt32

// dumpBytesPerElement is about how many bytes an element takes in a dump.
const dumpBytesPerElement = 8

// Route returns the route of a command of this kind. A request with up to changesMax changes is not
// large.
func (k Kind) Route(s *command.Spec, args [][]byte, changesMax int) Route {
	if changesMax == NoLimit {
		return 0
	}
	switch k {
	case 0:
		if len(args) > changesMax && s.Write != nil && s.Flags&command.Blocking == 0 && (len(args)-2)/argsPerElement(s) > changesMax {
			return Background
		}
	case Pops:
		if popCount(s, args) > int64(changesMax) {
			return BoundedAttempt
		}
	case Restores:
		if dump := args[3]; len(dump)/dumpBytesPerElement > changesMax && dump[0] != 0 { // type 0 is a string
			return Background
		}
	default:
		return BoundedAttempt
	}
	return 0
}

// StringBytesPerChange is how many bytes of a string value count as one change, and
// RequestBytesPerChange how many bytes of any request.
const (
	StringBytesPerChange  = 256
	RequestBytesPerChange = 1 << 10
)

// SetsLongString reports whether a command sets a key to a string that is long enough to make the
// request large.
func SetsLongString(s *command.Spec, args [][]byte, changesMax int) bool {
	switch s.Name {
	case "SET", "SETNX", "GETSET":
		return len(args[2])/StringBytesPerChange > changesMax
	case "SETEX", "PSETEX":
		return len(args[3])/StringBytesPerChange > changesMax
	}
	return false
}

// popCount returns the maximum number of elements that a command of the kind Pops removes.
func popCount(s *command.Spec, args [][]byte) int64 {
	at := 2
	switch s.Name {
	case "SPOP", "ZPOPMIN", "ZPOPMAX", "LPOP", "RPOP":
	case "XAUTOCLAIM": // COUNT n may come before or after JUSTID
		if at = 7; len(args) > 6 && bytes.EqualFold(args[6], []byte("JUSTID")) {
			at++
		}
	default:
		_, limit := s.PopRange(args)
		return int64(limit)
	}
	if at >= len(args) {
		return 0
	}
	n, _ := keyspace.ParseInt(args[at])
	return n
}

// argsPerElement returns how many arguments of a command make one change.
func argsPerElement(s *command.Spec) int {
	switch s.Name {
	case "DEL", "UNLINK", "XDEL", "XDELEX", "XACK", "XACKDEL", "XNACK", "XCLAIM":
		return 1
	case "MSET", "MSETNX", "MSETEX", "HSET", "HMSET", "HSETEX", "ZADD":
		return 2
	case "GEOADD":
		return 3
	}
	switch s.Group {
	case "list", "set", "hash", "sorted-set", "hyperloglog":
		return 1
	}
	return math.MaxInt // its arguments are not elements
}

// onlyRemoves reports whether a command adds no data, and returns its errors before its first
// change.
func onlyRemoves(s *command.Spec) bool {
	switch s.Name {
	case "DEL", "UNLINK", "HDEL", "SREM", "SPOP", "ZREM", "ZREMRANGEBYSCORE", "ZREMRANGEBYRANK", "ZREMRANGEBYLEX",
		"ZPOPMIN", "ZPOPMAX", "ZMPOP", "LREM", "LPOP", "RPOP", "LMPOP", "XDEL":
		return true
	}
	return false
}

// The reads of a MULTI block run on only one member. So if one of them exceeded a limit in apply,
// the block's writes could not be rolled back. A block whose reads may come close to a limit
// therefore runs in the background from the start.
const (
	// SlowReadsMax is the maximum number of reads that take more than constant time in a block that
	// runs in apply.
	SlowReadsMax = 1000
	// PartialReadsMax is the number of such reads that are assumed to return only a small part of
	// their keys, unless ReturnsAllElements says otherwise.
	PartialReadsMax = 16

	combinedKeysMax = 16      // of one union, intersection or difference in such a block
	readArgsMax     = 4000    // of any read in such a block
	patternBytesMax = 1 << 10 // of one of its scans
)

// MayExceedLimits reports whether the work of a read is not bounded by the size of a few keys, or
// cannot be deferred.
func MayExceedLimits(s *command.Spec, args [][]byte, changesMax int) bool {
	if !s.RunsInBackground() {
		return false
	}
	switch s.Name {
	case "SORT_RO", "LCS":
		return true
	case "SUNION", "SINTER", "SDIFF", "SINTERCARD", "ZUNION", "ZINTER", "ZDIFF", "ZINTERCARD", "XREAD":
		return len(args) > combinedKeysMax
	case "SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER":
		n, _ := keyspace.ParseInt(args[min(2, len(args)-1)])
		return len(args) > 2 && n < -int64(changesMax)
	case "SCAN", "SSCAN", "HSCAN", "ZSCAN":
		for i := 2; i < len(args); i++ {
			n, _ := keyspace.ParseInt(args[i])
			if len(args[i]) > patternBytesMax || s.Name == "SCAN" && n > SlowReadsMax {
				return true
			}
		}
	}
	return s.Flags&command.LongRead != 0 || len(args) > readArgsMax
}

// ReturnsAllElements reports whether the reply to a read may be as large as the collections at its
// keys.
func ReturnsAllElements(s *command.Spec, args [][]byte) bool {
	switch s.Name {
	case "HGETALL", "HKEYS", "HVALS", "SMEMBERS", "SUNION", "SINTER", "SDIFF", "ZUNION", "ZINTER", "ZDIFF", "DUMP":
		return true
	case "LRANGE", "ZRANGE", "ZREVRANGE":
		return len(args) > 3 && string(args[2]) == "0" && string(args[3]) == "-1"
	}
	return false
}

// stepsPerChange is how many steps a bounded attempt may take for each change that it may make.
const stepsPerChange = 100

// AttemptSteps returns the step limit of a bounded attempt that may make that many changes.
func AttemptSteps(changes int) int {
	return min(changes, math.MaxInt32/stepsPerChange) * stepsPerChange
}
