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
	Searches Kind = iota + 1 // it passes or removes any number of elements of its keys
	Pops                     // it takes as many as an argument says
	Combines                 // it makes a key from others
	Restores                 // it makes a key from a dump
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
	case "SPOP", "ZPOPMIN", "ZPOPMAX", "ZMPOP", "BZMPOP", "LPOP", "RPOP", "LMPOP", "BLMPOP", "LMOVEM", "BLMOVEM", "XREADGROUP", "XAUTOCLAIM":
		return Pops
	case "ZREMRANGEBYSCORE", "ZREMRANGEBYRANK", "ZREMRANGEBYLEX", "LREM", "LINSERT", "PFMERGE", "DELCONSUMER", "DESTROY":
		return Searches
	case "COPY", "BITOP", "SORT", "SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE", "ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE", "ZRANGESTORE",
		"GEOSEARCHSTORE", "GEORADIUS", "GEORADIUSBYMEMBER":
		return Combines
	}
	return 0
}

// Way is how a request goes to the log; 0 is as it is. A MULTI block takes the highest way of its commands.
type Way uint8

const (
	Trial  Way = iota + 1 // apply finds out whether it is large
	Beside                // it is large: see Runner
)

// Never is a number of changes that stands for no limit: all requests go to the log as they are.
const Never = math.MaxInt32

// dumpedElement is about how many bytes an element takes in a dump.
const dumpedElement = 8

// Way returns the way of a command of this kind, if up to few changes are not large.
func (k Kind) Way(s *command.Spec, args [][]byte, few int) Way {
	if few == Never {
		return 0
	}
	switch k {
	case 0:
		if len(args) > few && s.Write != nil && s.Flags&command.Blocking == 0 && (len(args)-2)/argumentsOfElement(s) > few {
			return Beside
		}
	case Pops:
		if count(s, args) > int64(few) {
			return Trial
		}
	case Restores:
		if dump := args[3]; len(dump)/dumpedElement > few && dump[0] != 0 { // type 0 is a string
			return Beside
		}
	default:
		return Trial
	}
	return 0
}

// BytesOfString is how many bytes of a string in a request count as one change, and BytesOfRequest
// how many bytes of any request.
const (
	BytesOfString  = 256
	BytesOfRequest = 1 << 10
)

// BringsLongString reports whether a command gives a key a new value that is large by its length.
func BringsLongString(s *command.Spec, args [][]byte, few int) bool {
	switch s.Name {
	case "SET", "SETNX", "GETSET":
		return len(args[2])/BytesOfString > few
	case "SETEX", "PSETEX":
		return len(args[3])/BytesOfString > few
	}
	return false
}

// count returns how many elements a command of the kind Pops takes at most.
func count(s *command.Spec, args [][]byte) int64 {
	at := 2
	switch s.Name {
	case "SPOP", "ZPOPMIN", "ZPOPMAX", "LPOP", "RPOP":
	case "XAUTOCLAIM": // COUNT n is in front of JUSTID, or behind it
		if at = 7; len(args) > 6 && bytes.EqualFold(args[6], []byte("JUSTID")) {
			at++
		}
	default:
		_, most := s.Takes(args)
		return int64(most)
	}
	if at >= len(args) {
		return 0
	}
	n, _ := keyspace.ParseInt(args[at])
	return n
}

// argumentsOfElement returns how many arguments of a command make one change.
func argumentsOfElement(s *command.Spec) int {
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
	return math.MaxInt // its arguments are no elements
}

// onlyRemoves reports whether a command adds no data, and returns its errors before its first change.
func onlyRemoves(s *command.Spec) bool {
	switch s.Name {
	case "DEL", "UNLINK", "HDEL", "SREM", "SPOP", "ZREM", "ZREMRANGEBYSCORE", "ZREMRANGEBYRANK", "ZREMRANGEBYLEX",
		"ZPOPMIN", "ZPOPMAX", "ZMPOP", "LREM", "LPOP", "RPOP", "LMPOP", "XDEL":
		return true
	}
	return false
}

// The reads of a MULTI block run on one member only. So a limit that one of them exceeds in the log
// could not roll back the block's writes. A block whose reads may come near a limit runs in the
// background from the start.
const (
	// SlowReadsMax is how many reads that do not take constant time a block in the log may have.
	SlowReadsMax = 1000
	// PartialReadsMax is how many such reads are assumed to return only a small part of their keys,
	// unless ListsAll says otherwise.
	PartialReadsMax = 16

	combinedKeysMax = 16      // of one union, intersection or difference in such a block
	readArgsMax     = 4000    // of any read in such a block
	patternBytesMax = 1 << 10 // of one of its scans
)

// MayExceedLimits reports whether the work of a read is not bounded by the size of a few keys, or
// cannot be deferred.
func MayExceedLimits(s *command.Spec, args [][]byte, few int) bool {
	if !s.Forks() {
		return false
	}
	switch s.Name {
	case "SORT_RO", "LCS":
		return true
	case "SUNION", "SINTER", "SDIFF", "SINTERCARD", "ZUNION", "ZINTER", "ZDIFF", "ZINTERCARD", "XREAD":
		return len(args) > combinedKeysMax
	case "SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER":
		n, _ := keyspace.ParseInt(args[min(2, len(args)-1)])
		return len(args) > 2 && n < -int64(few)
	case "SCAN", "SSCAN", "HSCAN", "ZSCAN":
		for i := 2; i < len(args); i++ {
			n, _ := keyspace.ParseInt(args[i])
			if len(args[i]) > patternBytesMax || s.Name == "SCAN" && n > SlowReadsMax {
				return true
			}
		}
	}
	return s.Flags&command.Long != 0 || len(args) > readArgsMax
}

// ListsAll reports whether the reply to a read may be as large as the collections at its keys.
func ListsAll(s *command.Spec, args [][]byte) bool {
	switch s.Name {
	case "HGETALL", "HKEYS", "HVALS", "SMEMBERS", "SUNION", "SINTER", "SDIFF", "ZUNION", "ZINTER", "ZDIFF", "DUMP":
		return true
	case "LRANGE", "ZRANGE", "ZREVRANGE":
		return len(args) > 3 && string(args[2]) == "0" && string(args[3]) == "-1"
	}
	return false
}

// stepsOfChange is how many steps a trial may take for each change that it may make.
const stepsOfChange = 100

// Steps returns the steps of a trial that may make so many changes.
func Steps(changes int) int { return min(changes, math.MaxInt32/stepsOfChange) * stepsOfChange }
