package keyspace

import (
	"fmt"
	"strconv"

	"github.com/redoubt-db/redoubt/keyspace/jsondoc"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// Filler loads keys from RDB files into a new store. The result equals that of Tx.Restore, but has
// no history: see mvcc.Filler.
type Filler struct {
	f         *mvcc.Filler
	limits    compactLimits
	databases int64
	now       int64
}

// DatabaseError means that a file has keys in a database that does not exist.
type DatabaseError struct {
	Number    int
	Databases int64
}

func (e *DatabaseError) Error() string {
	return fmt.Sprintf("there are keys in database %d, and `databases` is %d", e.Number, e.Databases)
}

// Fill loads the keys that produce puts into a new store. now is the time in Unix milliseconds;
// expired hash fields are skipped. After an error the store must not be used.
func Fill(store *mvcc.Store, now int64, produce func(f *Filler) error) error {
	return store.Fill(func(f *mvcc.Filler) error {
		return produce(&Filler{f: f, limits: defaultLimits(), databases: databasesDefault, now: now})
	})
}

// Configure applies a directive of the group if it affects loading: the limits of the compact
// encodings, and the number of databases.
func (f *Filler) Configure(directive, value string) {
	f.limits.configure(directive, value)
	if n, err := strconv.ParseInt(value, 10, 32); err == nil && directive == "databases" {
		f.databases = n
	}
}

// String puts a string, with a deadline in milliseconds, or 0 for none.
func (f *Filler) String(db int, key []byte, deadline int64, value []byte) error {
	if int64(db) >= f.databases {
		return &DatabaseError{db, f.databases}
	}
	return f.f.Put(uint32(db), key, mvcc.Attr{Type: mvcc.String, Deadline: deadline}, value)
}

// Key puts a key with a value of any type.
func (f *Filler) Key(k rdb.Key) error {
	v := k.Value
	if int64(k.DB) >= f.databases {
		return &DatabaseError{k.DB, f.databases}
	}
	t := typeOfDump(v)
	a := mvcc.Attr{Type: t, Hint: f.limits.hintOfDump(t, v), Deadline: k.Deadline}
	if t.HasValue() {
		stored, err := types[t].restoreValue(new(jsondoc.Work), v)
		if err != nil {
			return fmt.Errorf("key %.200q: %w", k.Name, err)
		}
		return f.f.Put(uint32(k.DB), k.Name, a, stored)
	}
	if t.HasElementDeadlines() && !f.hasLiveField(v.Hash) {
		return nil
	}
	if err := f.f.Make(uint32(k.DB), k.Name, a); err != nil {
		return err
	}
	if v.Type == rdb.Stream {
		s := streamFiller{f: f.f}
		return s.fill(v.Stream)
	}
	return f.addElements(v)
}

func (f *Filler) fieldIsLive(field *rdb.Field) bool {
	return field.Deadline == 0 || field.Deadline > f.now
}

func (f *Filler) hasLiveField(fields []rdb.Field) bool {
	for i := range fields {
		if f.fieldIsLive(&fields[i]) {
			return true
		}
	}
	return false
}

func (f *Filler) addElements(v *rdb.Value) error {
	var e mvcc.Element
	for i, item := range v.List {
		e.Major, e.Value = listMiddle+uint64(i), item
		if err := f.f.Add(&e); err != nil {
			return err
		}
	}
	for _, e.Name = range v.Set {
		if err := f.f.Add(&e); err != nil {
			return err
		}
	}
	for i := range v.Hash {
		field := &v.Hash[i]
		if !f.fieldIsLive(field) {
			continue
		}
		e.Name, e.Value, e.Deadline = field.Name, field.Value, field.Deadline
		if err := f.f.Add(&e); err != nil {
			return err
		}
	}
	var buf [8]byte
	for _, m := range v.ZSet {
		e = scoredElement(Scored{m.Name, m.Score}, &buf)
		if err := f.f.Add(&e); err != nil {
			return err
		}
	}
	return nil
}
