package command

import (
	"bytes"
	"math"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of options of HGETEX and HSETEX.
const (
	errFieldExpiry    Error = "ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified"
	errFieldExpirySet Error = "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified"
	errFieldExists    Error = "ERR Only one of FXX or FNX arguments can be specified"
	errExpireMissing  Error = "ERR missing expire time"
	errFieldsInvalid  Error = "ERR invalid number of fields"
)

// fieldValues are the commands that read or write fields together with their time to live.
func fieldValues() []Spec {
	const each = "O(N) where N is the number of specified fields"
	return []Spec{
		{Name: "HGETEX", Since: "8.0.0", Group: "hash",
			Syntax: "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] FIELDS " +
				"numfields field [field ...]",
			Summary:    "Get the value of one or more fields of a given hash key, and optionally set their expiration.",
			Complexity: each,
			Arity:      AtLeast(5), Keys: KeyAt(1).As("RW access update").WithNotes("RW and UPDATE because it changes the TTL"),
			Flags: Fast, ACL: acl.Hash,
			Write: hGetEx, Work: PerElement(1)},
		{Name: "HSETEX", Since: "8.0.0", Group: "hash",
			Syntax: "key [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] " +
				"FIELDS numfields field value [field value ...]",
			Summary:    "Set the value of one or more fields of a given hash key, and optionally set their expiration.",
			Complexity: "O(N) where N is the number of fields being set.",
			Arity:      AtLeast(6), Keys: KeyAt(1), Flags: DenyOOM | Fast, ACL: acl.Hash,
			Write: hSetEx, Work: PerElement(2)},
		{Name: "HGETDEL", Since: "8.0.0", Group: "hash",
			Syntax:     "key FIELDS numfields field [field ...]",
			Summary:    "Returns the value of a field and deletes it from the hash.",
			Complexity: each,
			Arity:      AtLeast(5), Keys: KeyAt(1).As("RW access delete"), Flags: Fast, ACL: acl.Hash,
			Write: hGetDel, Work: PerElement(1)},
	}
}

// fieldOptions has the options of HGETEX and HSETEX, which may come in any order.
type fieldOptions struct {
	name     string // of the command
	isSet    bool   // HSETEX: each field is followed by a value
	now      int64
	expiry   string // whichever of EX, PX, EXAT, PXAT, PERSIST and KEEPTTL was given
	deadline int64  // valid if hasTime is true
	ifAll    bool   // FXX
	ifNone   bool   // FNX
	fields   [][]byte
	hasTime  bool
}

func (o *fieldOptions) read(a args) error {
	for i := 2; i < len(a); i++ {
		step, err := o.option(a, i)
		if err != nil {
			return err
		}
		i += step
	}
	if o.fields == nil {
		return errFieldsMissing
	}
	return nil
}

// option reads the option at argument i, and returns how many more arguments belong to it.
func (o *fieldOptions) option(a args, i int) (step int, err error) {
	switch {
	case a.Is(i, "FIELDS"):
		return o.readFields(a, i)
	case a.Is(i, "EX"):
		return 1, o.readTime(a, i, "EX", 1000, o.now)
	case a.Is(i, "PX"):
		return 1, o.readTime(a, i, "PX", 1, o.now)
	case a.Is(i, "EXAT"):
		return 1, o.readTime(a, i, "EXAT", 1000, 0)
	case a.Is(i, "PXAT"):
		return 1, o.readTime(a, i, "PXAT", 1, 0)
	case a.Is(i, "PERSIST") && !o.isSet:
		return 0, o.readWord("PERSIST")
	case a.Is(i, "KEEPTTL") && o.isSet:
		return 0, o.readWord("KEEPTTL")
	case o.isSet && (a.Is(i, "FXX") || a.Is(i, "FNX")):
		if o.ifAll || o.ifNone {
			return 0, errFieldExists
		}
		o.ifAll, o.ifNone = a.Is(i, "FXX"), a.Is(i, "FNX")
		return 0, nil
	}
	return 0, errUnknown(a[i])
}

func (o *fieldOptions) readWord(word string) error {
	switch {
	case o.expiry == "":
		o.expiry = word
		return nil
	case o.isSet:
		return errFieldExpirySet
	}
	return errFieldExpiry
}

func (o *fieldOptions) readTime(a args, i int, word string, unit, base int64) (err error) {
	if err = o.readWord(word); err != nil {
		return err
	}
	if i+1 == len(a) {
		return errExpireMissing
	}
	o.hasTime = true
	o.deadline, err = a.fieldTime(i+1, o.name, unit, base)
	return err
}

func (o *fieldOptions) readFields(a args, i int) (step int, err error) {
	width := 1
	if o.isSet {
		width = 2
	}
	if o.fields != nil {
		return 0, errFieldsTwice
	}
	if i+1 == len(a) {
		return 0, Error(WrongArity(o.name).Text())
	}
	n, err := a.Int(i + 1)
	switch {
	case err != nil || n < 1 || n > math.MaxInt32:
		return 0, errFieldsInvalid
	case n > int64((len(a)-i-2)/width):
		return 0, errFieldsFew
	}
	o.fields = a[i+2 : i+2+int(n)*width]
	return 1 + len(o.fields), nil
}

func hGetEx(c *WriteCall) (resp.Value, error) {
	h, err := c.Tx.Hash(c.At(1))
	if err != nil {
		return resp.None, err
	}
	o := fieldOptions{name: "hgetex", now: c.Tx.TTLBase()}
	if err := o.read(c.args); err != nil {
		return resp.None, err
	}
	list := make([]resp.Value, len(o.fields))
	var events ttlEvents
	for i, field := range o.fields {
		list[i] = copyField(c, &h, field)
		switch {
		case o.hasTime:
			events.record(h.Expire(field, o.deadline, 0))
		case o.expiry == "PERSIST":
			events.record(h.Persist(field))
		}
	}
	switch {
	case events.changed && o.hasTime:
		c.Tx.Notify(keyspace.ClassHash, "hexpire", c.At(1))
	case events.changed:
		c.Tx.Notify(keyspace.ClassHash, "hpersist", c.At(1))
	case events.deleted:
		c.Tx.Notify(keyspace.ClassHash, "hdel", c.At(1))
		h.NotifyIfDeleted()
	}
	return resp.Array(list...), nil
}

// copyField returns a copy of the value of a field, or null. The value may change before the reply
// is written.
func copyField(c *WriteCall, h *keyspace.Hash, field []byte) resp.Value {
	e, ok := h.Lookup(field)
	if ok {
		c.Tx.ChargeCopy(e.Len()) // counted on every member
	}
	if !ok || c.DiscardReply {
		return resp.Null()
	}
	return resp.Bulk(bytes.Clone(h.Value(&e)))
}

func hGetDel(c *WriteCall) (resp.Value, error) {
	h, err := c.Tx.Hash(c.At(1))
	if err != nil {
		return resp.None, err
	}
	fields, err := c.fieldsOnly(2)
	if err != nil {
		return resp.None, err
	}
	list := make([]resp.Value, len(fields))
	deleted := false
	for i, field := range fields {
		list[i] = copyField(c, &h, field)
		deleted = h.Delete(field) || deleted
	}
	if deleted {
		c.Tx.Notify(keyspace.ClassHash, "hdel", c.At(1))
		h.NotifyIfDeleted()
	}
	return resp.Array(list...), nil
}

func hSetEx(c *WriteCall) (resp.Value, error) {
	o := fieldOptions{name: "hsetex", isSet: true, now: c.Tx.TTLBase()}
	if err := o.read(c.args); err != nil {
		return resp.None, err
	}
	h, err := c.Tx.Hash(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if !o.conditionHolds(&h) {
		return resp.Int(0), nil
	}
	expired := o.hasTime && c.Tx.DeadlinePassed(o.deadline)
	if expired && !h.Exists() {
		c.Tx.Notify(keyspace.ClassNew, "new", c.At(1))
	}
	for i := 0; i < len(o.fields); i += 2 {
		field, value := o.fields[i], o.fields[i+1]
		switch e, _ := h.Lookup(field); {
		case expired: // the new values would expire at once
			h.Delete(field)
		case o.expiry == "KEEPTTL":
			h.SetUntil(field, value, e.Deadline)
		default:
			h.SetUntil(field, value, o.deadline)
		}
	}
	c.Tx.Notify(keyspace.ClassHash, "hset", c.At(1))
	switch {
	case expired:
		c.Tx.Notify(keyspace.ClassHash, "hdel", c.At(1))
		h.NotifyIfDeleted()
	case o.hasTime:
		c.Tx.Notify(keyspace.ClassHash, "hexpire", c.At(1))
	}
	return resp.Int(1), nil
}

// conditionHolds reports whether the fields meet FXX or FNX, if given.
func (o *fieldOptions) conditionHolds(h *keyspace.Hash) bool {
	if !o.ifAll && !o.ifNone {
		return true
	}
	for i := 0; i < len(o.fields); i += 2 {
		if _, ok := h.Lookup(o.fields[i]); ok != o.ifAll {
			return false
		}
	}
	return true
}
