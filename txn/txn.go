// Package txn implements transactions in the style of etcd: compares, the steps to execute if all
// succeed, and the steps to execute otherwise. It works on strings.
//
// Redis clients send a transaction as the command TXN. Each write of an etcd client goes into the
// log in the same syntax:
//
//	IF lock CREATE = 0  THEN SET lock me LEASE 7  ELSE GET lock
//
// The package is part of the deterministic core: its behavior depends only on the log.
package txn

import (
	"bytes"
	"cmp"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// ClientProtocol identifies the kind of client that has sent a transaction.
type ClientProtocol uint8

const (
	RedisDialect ClientProtocol = iota + 1 // naming a key of another type is an error, except in SET
	EtcdDialect                            // a key of another type counts as absent, and the step KEPT is available
)

// Txn is a parsed transaction. Its byte strings alias the words. It can run once.
type Txn struct {
	compares                   []Compare
	successSteps, failureSteps []step
	hasRanges                  bool // it names a range somewhere; set only for the outermost
	comparesSucceeded          bool // the outcome of the compares
}

type stepKind uint8

const (
	get           stepKind = iota + 1 // GET key, RANGE from to
	count                             // COUNT from to
	set                               // SET key value
	del                               // DEL key, DELRANGE from to
	nested                            // TXN ... END
	checkRevision                     // KEPT revision: the transaction fails unless etcd's clients can read that revision
)

type step struct {
	kind            stepKind
	span            keyspace.KeySpan
	spanWordIndex   int // index of the span's first word
	value           []byte
	limitLeaseOrRev int64 // get: the limit, or 0; set: the lease, or 0; kept: the revision
	nestedTxn       *Txn

	noValues, returnsPrevious, keepValue, keepTTL bool
}

// CompareField is the property of a key that is compared.
type CompareField string

// The fields.
const (
	Value   CompareField = "VALUE"
	Version CompareField = "VERSION"
	Create  CompareField = "CREATE"
	Mod     CompareField = "MOD"
	Lease   CompareField = "LEASE"
)

// CompareOperator is how a field must relate to the operand.
type CompareOperator string

// The relations.
const (
	Equal   CompareOperator = "="
	Unequal CompareOperator = "!="
	Less    CompareOperator = "<"
	Greater CompareOperator = ">"
)

// Compare is a condition on each string of a span.
type Compare struct {
	Span          keyspace.KeySpan
	Field         CompareField
	Relation      CompareOperator
	ValueOperand  []byte // the operand for the field Value
	NumberOperand int64  // the operand for the others

	spanWordIndex int // as in step
}

// Holds reports whether a string meets the condition. For the field Value, the item must have its
// value.
func (c *Compare) Holds(it *mvcc.Item) bool {
	var order int
	switch c.Field {
	case Value:
		order = bytes.Compare(it.Value, c.ValueOperand)
	case Version:
		order = cmp.Compare(int64(it.Version), c.NumberOperand)
	case Create:
		order = cmp.Compare(int64(it.CreateRev.Main), c.NumberOperand)
	case Mod:
		order = cmp.Compare(int64(it.ModRev.Main), c.NumberOperand)
	case Lease:
		order = cmp.Compare(int64(it.LeaseID), c.NumberOperand)
	}
	switch c.Relation {
	case Equal:
		return order == 0
	case Unequal:
		return order != 0
	case Less:
		return order < 0
	}
	return order > 0
}

// HoldsForNone reports whether the condition is met if the span has no string. Then all numbers are
// 0, and no compare of a value holds.
func (c *Compare) HoldsForNone() bool { return c.Field != Value && c.Holds(&mvcc.Item{}) }
