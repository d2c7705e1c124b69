package command

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// SetFullDatabases names the internal command that replaces the list of databases to which scripts
// cannot add data: "[db ...]".
const SetFullDatabases = " FULL-DATABASES"

const databaseFullPrefix = "OOM command not allowed when used memory > 'database-maxmemory' in database "

// DatabaseFull is the error of a write that does not fit under the limit of its database.
func DatabaseFull(db uint32) Error {
	return Error(databaseFullPrefix + strconv.FormatUint(uint64(db), 10) + ".")
}

// ParseDatabaseFull returns the database if the text of an error begins with that of DatabaseFull.
func ParseDatabaseFull(text []byte) (db uint32, ok bool) {
	rest, found := bytes.CutPrefix(text, []byte(databaseFullPrefix))
	digits, _, _ := bytes.Cut(rest, []byte("."))
	if !found {
		return 0, false
	}
	n, err := strconv.ParseUint(string(digits), 10, 31)
	return uint32(n), err == nil
}

func databaseLimits() []Spec {
	return []Spec{
		{Name: SetFullDatabases, SinceVersion: "redoubt", DocGroup: "redoubt",
			Syntax:     "[db ...]",
			Summary:    "Name the databases to which scripts cannot add data.",
			Complexity: "O(M log M) for M databases.",
			Arity:      AtLeast(1), Flags: Internal | RealStoreOnly, SemanticsMin: keyspace.SemanticsOfDatabaseLimits,
			Write: setFullDatabases},
	}
}

func setFullDatabases(c *WriteCall) (resp.Value, error) {
	var list []uint32
	for i := 1; i < c.Len(); i++ {
		db, err := c.database(i, math.MaxInt32)
		if err != nil {
			return resp.None, err
		}
		list = append(list, db)
	}
	slices.Sort(list)
	c.Tx.SetFullDatabases(list)
	return resp.OK(), nil
}

// GrownDatabase returns the database to which a command may add data when it runs in db. ok is
// false if it adds none, or runs a script.
func (s *Spec) GrownDatabase(db uint32, argv [][]byte) (target uint32, ok bool) {
	a := args(argv)
	switch s.Name {
	case "LMOVE", "BLMOVE", "LMOVEM", "BLMOVEM", "RPOPLPUSH", "BRPOPLPUSH":
		return db, false // the elements stay in the database. Without these, workers could not empty a full queue
	case "MOVE":
		target, err := a.database(2, math.MaxInt32)
		return target, err == nil && target != db
	case "COPY":
		for i := 3; i+1 < a.Len(); i++ {
			if n, err := a.database(i+1, math.MaxInt32); err == nil && a.Is(i, "DB") {
				db = n
			}
		}
	}
	return db, s.Flags&DenyOOM != 0
}

// TransfersKey reports whether a command adds as much data as its first key has.
func (s *Spec) TransfersKey() bool { return s.Name == "MOVE" || s.Name == "COPY" }

// PaddedLength returns the length to which a command extends a shorter string by its offset. It is
// 0 for other commands, and for an offset beyond Redis' limit of 512 MB.
func (s *Spec) PaddedLength(argv [][]byte) int64 {
	switch {
	case s.Name == "SETBIT":
		if bit, err := strconv.ParseUint(string(argv[2]), 10, 32); err == nil {
			return int64(bit / 8)
		}
	case s.Name == "SETRANGE" && len(argv[3]) > 0:
		if offset, err := strconv.ParseUint(string(argv[2]), 10, 29); err == nil {
			return int64(offset)
		}
	case s.Name == "BITFIELD":
		ops, _, _ := args(argv).fieldOps() // an invalid command has none
		var bit int64
		for _, op := range ops {
			if op.Action != keyspace.FieldGet {
				bit = max(bit, op.BitOffset)
			}
		}
		return bit / 8
	}
	return 0
}

// SwappedDatabases returns the databases that a command exchanges, if it is a valid SWAPDB.
func (s *Spec) SwappedDatabases(argv [][]byte) (first, second uint32, ok bool) {
	if s.Name != "SWAPDB" {
		return 0, 0, false
	}
	first, errFirst := args(argv).database(1, math.MaxInt32)
	second, errSecond := args(argv).database(2, math.MaxInt32)
	return first, second, errFirst == nil && errSecond == nil
}

// admitGrowth refuses a script's command that may add data to a full database. As under maxmemory,
// a script that has begun to change that database may finish, so it can take a job from a queue.
func (c *ScriptCalls) admitGrowth(spec *Spec, argv [][]byte) error {
	db, grows := spec.GrownDatabase(c.Tx.Database(), argv)
	if grows && c.isFull(db) && !slices.Contains(c.writtenDatabases, db) {
		return DatabaseFull(db)
	}
	return nil
}

// isFull reports whether a database has no space for this script.
func (c *ScriptCalls) isFull(db uint32) bool {
	return db+1 == c.fullDatabasePlusOne || c.Tx.IsDatabaseFull(db)
}

// noteWrittenDatabase is called after a command of a script has changed a key. One without an
// effect must not count: a script that begins with DEL could then add keys without end.
func (c *ScriptCalls) noteWrittenDatabase() {
	if db := c.Tx.Database(); c.isFull(db) && !slices.Contains(c.writtenDatabases, db) {
		c.writtenDatabases = append(c.writtenDatabases, db)
	}
}
