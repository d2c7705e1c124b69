package large

import (
	"bytes"
	"hash/maphash"
	"math"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

// Kind says why a write with few arguments may be large.
type Kind uint8

const (
	Searches Kind = iota + 1 // it passes or removes any number of elements of its key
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
	case "ZREMRANGEBYSCORE", "ZREMRANGEBYRANK", "ZREMRANGEBYLEX", "LREM", "LINSERT", "DELCONSUMER", "DESTROY":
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

// BytesOfString is how many bytes of a string in a request count as one change.
const BytesOfString = 256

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

func argumentsOfElement(s *command.Spec) int {
	switch s.Name {
	case "XDEL", "XDELEX", "XACK", "XACKDEL", "XNACK", "XCLAIM":
		return 1
	case "HSET", "HMSET", "HSETEX", "ZADD":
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

// Elements returns how many elements the keys of a command have now. For commands that are frequent it returns 0 rather than wait for apply,
// unless mayWait allows that.
func (k Kind) Elements(m *sm.Machine, db uint32, s *command.Spec, args [][]byte, mayWait func() bool) (n int) {
	locked := m.TryRLock()
	if !locked && (k == Searches || s.Group == "stream") && !mayWait() {
		return 0
	}
	defer m.RUnlock()
	if !locked && !m.RLock() {
		return 0
	}
	view := m.View(db, 0, false)
	for _, at := range s.Keys.Positions(nil, args) {
		n += view.Size(args[at])
	}
	return n
}

// stepsOfChange is how many steps a trial may take for each change that it may make.
const stepsOfChange = 100

// Steps returns the steps of a trial that may make so many changes.
func Steps(changes int) int { return min(changes, math.MaxInt32/stepsOfChange) * stepsOfChange }

// Scripts remembers which scripts were not large, by the argument that names them. It may forget some. Any goroutine may use it.
type Scripts struct {
	seed   maphash.Seed
	hashes [4096]atomic.Uint64
}

func (s *Scripts) place(name []byte) (*atomic.Uint64, uint64) {
	hash := maphash.Bytes(s.seed, name)
	return &s.hashes[hash%uint64(len(s.hashes))], hash
}

// Trust notes that a script counts as small, until it becomes a job.
func (s *Scripts) Trust(name []byte) {
	at, hash := s.place(name)
	at.Store(hash)
}

// Trusted reports whether a script counts as small.
func (s *Scripts) Trusted(name []byte) bool {
	at, hash := s.place(name)
	return at.Load() == hash
}

func (s *Scripts) distrust(name []byte) {
	at, hash := s.place(name)
	at.CompareAndSwap(hash, 0)
}
