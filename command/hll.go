package command

import (
	"errors"
	"fmt"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	errNotHLL       Error = "WRONGTYPE Key is not a valid HyperLogLog string value."
	errHLLCorrupted Error = "INVALIDOBJ Corrupted HLL object detected"
	errHLLNoKey     Error = "ERR The specified key does not exist"
	errHLLDense     Error = "ERR HLL encoding is not sparse"
)

// HyperLogLogs are the commands that estimate the number of distinct elements.
func HyperLogLogs() []Spec {
	const countCost = "O(K) for K keys, each of 16,384 registers."
	const countNotes = "Declared as in Redis, although nothing is written here."
	return []Spec{
		{Name: "PFADD", SinceVersion: "2.8.9", DocGroup: "hyperloglog",
			Syntax:     "key [element [element ...]]",
			Summary:    "Record elements in a HyperLogLog.",
			Complexity: "O(M) for M elements.",
			Arity:      AtLeast(2), Keys: KeyAt(1).As("RW insert"), Flags: DenyOOM | Fast, ACLCategories: acl.HyperLogLog,
			Write: pfAdd, WriteSize: PerElement(1), IsIdempotent: withAnyArgs},
		{Name: "PFCOUNT", SinceVersion: "2.8.9", DocGroup: "hyperloglog",
			Syntax:          "key [key ...]",
			Summary:         "Estimate how many different elements the HyperLogLogs have seen together.",
			Complexity:      countCost,
			RedisDifference: "It only reads: the count is not kept in the value, as Redis keeps it.",
			Arity:           AtLeast(2), Keys: KeysFromTo(1, -1, 1).As("RW access").WithNotes(countNotes), Flags: MayReplicate,
			ACLCategories: acl.HyperLogLog,
			Read:          pfCount},
		{Name: "PFMERGE", SinceVersion: "2.8.9", DocGroup: "hyperloglog",
			Syntax:     "destkey sourcekey [sourcekey ...]",
			Summary:    "Fold HyperLogLogs into the destination.",
			Complexity: "O(K) for K keys, each of 16,384 registers.",
			Arity:      AtLeast(2),
			Keys: KeysFromTo(1, -1, 1).WithSpecs(
				KeySpec{BeginIndex: 1, AccessFlags: "RW access insert"}, KeySpec{
					BeginIndex: 2, LastKeyOffset: -1, AccessFlags: "RO access",
				}),
			Flags: DenyOOM, ACLCategories: acl.HyperLogLog,
			Write: pfMerge, WriteSize: DataDependent()},
		{Name: "PFDEBUG", SinceVersion: "2.8.9", DocGroup: "hyperloglog",
			Syntax:     "subcommand key",
			Summary:    "Inspect or convert the registers of a HyperLogLog, for tests.",
			Complexity: "N/A",
			Arity:      Exactly(3), Keys: KeyAt(2).As("RW access"), Flags: DenyOOM | Admin, ACLCategories: acl.HyperLogLog,
			Write: pfDebug, WriteSize: Bounded()},
		{Name: "PFSELFTEST", SinceVersion: "2.8.9", DocGroup: "hyperloglog",
			Summary:         "Check the HyperLogLog code against known counts.",
			Complexity:      "N/A",
			RedisDifference: "It tests a thousandth as much as Redis does, so that nobody has to wait for it.",
			Arity:           Exactly(1), Flags: Admin | Immediate, ACLCategories: acl.HyperLogLog,
			Read: pfSelfTest},
	}
}

// hllError replaces errors of HyperLogLogs by Redis' texts.
func hllError(err error) error {
	switch {
	case errors.Is(err, keyspace.ErrNotHLL):
		return errNotHLL
	case errors.Is(err, keyspace.ErrHLLCorrupted):
		return errHLLCorrupted
	}
	return err
}

func pfAdd(c *WriteCall) (resp.Value, error) {
	changed, err := c.Tx.AddHLL(c.At(1), c.From(2))
	return intOf(changed), hllError(err)
}

func pfCount(c *ReadCall) (resp.Value, error) {
	n, err := c.View.CountHLLs(c.From(1))
	return resp.Int(n), hllError(err)
}

func pfMerge(c *WriteCall) (resp.Value, error) {
	return resp.OK(), hllError(c.Tx.MergeHLLs(c.At(1), c.From(2)))
}

func pfDebug(c *WriteCall) (resp.Value, error) {
	h, ok, err := c.Tx.HLL(c.At(2))
	if err != nil {
		return resp.None, hllError(err)
	}
	if !ok {
		return resp.None, errHLLNoKey
	}
	switch {
	case c.Is(1, "GETREG"):
		return hllRegisters(c)
	case c.Is(1, "DECODE"):
		if !h.Sparse() {
			return resp.None, errHLLDense
		}
		return resp.BulkString(h.Decode()), nil
	case c.Is(1, "ENCODING"):
		if h.Sparse() {
			return resp.Simple("sparse"), nil
		}
		return resp.Simple("dense"), nil
	case c.Is(1, "TODENSE"):
		changed, err := c.Tx.MakeHLLDense(c.At(2))
		return intOf(changed), hllError(err)
	}
	return resp.None, Error(fmt.Sprintf("ERR Unknown PFDEBUG subcommand '%s'", c.At(1)))
}

// hllRegisters makes the HyperLogLog dense, as Redis does to look at its registers.
func hllRegisters(c *WriteCall) (resp.Value, error) {
	if _, err := c.Tx.MakeHLLDense(c.At(2)); err != nil {
		return resp.None, hllError(err)
	}
	h, _, err := c.Tx.HLL(c.At(2))
	if err != nil {
		return resp.None, hllError(err)
	}
	var list []resp.Value
	for _, value := range h.Registers() {
		list = append(list, resp.Int(int64(value)))
	}
	return resp.Array(list...), nil
}

func pfSelfTest(c *ReadCall) (resp.Value, error) {
	c.View.ChargeGeoEstimates(50_000) // roughly the number of registers and elements tested
	if err := keyspace.SelfTestHLL(c.View.RandomSeed); err != nil {
		return resp.None, Error("ERR TESTFAILED " + err.Error())
	}
	return resp.OK(), nil
}
