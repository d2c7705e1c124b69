package large

import (
	"hash/maphash"
	"math"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

// Kind says why a write with few arguments may be large. The kinds of a MULTI block are joined with |.
type Kind uint8

const (
	Removes  Kind = 1 << iota // it removes any number of elements of its key
	Pops                      // it removes as many as its last argument says
	Combines                  // it makes a key from others
	Restores                  // it makes a key from a dump
	Script                    // it may do anything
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
	case "SPOP", "ZPOPMIN", "ZPOPMAX", "ZMPOP", "LPOP", "RPOP", "LMPOP":
		return Pops
	case "ZREMRANGEBYSCORE", "ZREMRANGEBYRANK", "ZREMRANGEBYLEX", "LREM":
		return Removes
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
		if n, _ := keyspace.ParseInt(args[len(args)-1]); len(args) > 2 && n > int64(few) {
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

func argumentsOfElement(s *command.Spec) int {
	switch s.Name {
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

// Elements returns how many elements the keys of a command have now. For commands that are frequent it returns 0 rather than wait for apply.
func (k Kind) Elements(m *sm.Machine, db uint32, s *command.Spec, args [][]byte) (n int) {
	if k == Removes && !m.TryRLock() {
		return 0
	}
	defer m.RUnlock()
	if k != Removes && !m.RLock() {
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

// Steps returns the steps of a trial that may make so many changes. A long search for a few elements to remove has no bound, since a fork
// would have to copy the whole key for them.
func (k Kind) Steps(changes int) int {
	if k&(Combines|Script) == 0 {
		return 0
	}
	return min(changes, math.MaxInt32/stepsOfChange) * stepsOfChange
}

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
