package command

import (
	"bytes"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script"
)

const (
	cachedReadsBytesMax = 4 << 20 // memory of one CachedReads; its keys are tracked under the store's lock
	bytesPerCachedKey   = 100     // in addition to its name
)

// CachedReads records the keys that a script reads for a client with a cache, whether the script
// has declared them or not.
type CachedReads struct {
	Keys []CachedKey // in the order of their first reads
	// Overflowed says that there were too many keys. The client has to flush its cache instead.
	Overflowed bool

	indexByKey map[keyInDB]int
	bytes      int
}

// CachedKey is a key with the positions of its first and its last read among the request's changes:
// see keyspace.Tx.Progress. They are 0 in a read-only script.
type CachedKey struct {
	DB                uint32
	Name              []byte
	FirstPos, LastPos int
}

type keyInDB struct {
	db   uint32
	name string
}

func (r *CachedReads) record(db uint32, key []byte, pos int) {
	if i, known := r.indexByKey[keyInDB{db, string(key)}]; known {
		r.Keys[i].LastPos = pos
		return
	}
	r.bytes += len(key) + bytesPerCachedKey
	if r.bytes > cachedReadsBytesMax {
		r.Keys = nil
		r.indexByKey = nil
		r.Overflowed = true
		return
	}
	if r.indexByKey == nil {
		r.indexByKey = map[keyInDB]int{}
	}
	r.indexByKey[keyInDB{db, string(key)}] = len(r.Keys)
	r.Keys = append(r.Keys, CachedKey{db, bytes.Clone(key), pos, pos})
}

// readTrackingCommands wraps the commands of a script to record its reads.
type readTrackingCommands struct {
	script.CommandRunner
	scriptCalls *ScriptCalls
	reads       *CachedReads
}

// Call records the keys of the command if it is a read, and runs it.
func (c *readTrackingCommands) Call(argv [][]byte, p resp.Protocol) resp.Value {
	n := c.scriptCalls
	if spec, err := n.find(argv); err == nil && spec.ReadsOnly(argv) {
		pos := 0
		if n.Tx != nil {
			pos = n.Tx.Progress()
		}
		var buf [8]int
		for _, at := range spec.Keys.Positions(buf[:0], argv) {
			if at < len(argv) {
				c.reads.record(n.database(), argv[at], pos)
			}
		}
	}
	return c.CommandRunner.Call(argv, p)
}
