package command

import (
	"errors"
	"fmt"
	"math"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Blooms are the commands on Bloom filters.
func Blooms() []Spec {
	const perItem = "O(H*L) per item, for H hash functions and L layers."
	list := []Spec{
		{Name: "BF.RESERVE", Syntax: "key error_rate capacity [EXPANSION expansion] [NONSCALING]",
			Summary:    "Create an empty Bloom filter for a capacity and an error rate.",
			Complexity: "O(1)", Arity: Between(4, 7), Flags: DenyOOM, Write: bfReserve, WriteSize: Bounded()},
		{Name: "BF.ADD", Syntax: "key item", Summary: "Record an item in a Bloom filter, and tell whether it was new.",
			Complexity: perItem, Arity: Exactly(3), Flags: DenyOOM, Write: bfAdd, WriteSize: Bounded(), IsIdempotent: withAnyArgs},
		{Name: "BF.MADD", Syntax: "key item [item ...]",
			Summary:    "Record several items in a Bloom filter, and tell for each whether it was new.",
			Complexity: perItem, Arity: AtLeast(3), Flags: DenyOOM, Write: bfMAdd, WriteSize: AtLeastPerElement(1),
			IsIdempotent: withAnyArgs},
		{Name: "BF.INSERT", Summary: "Record items in a Bloom filter, with options for creating it.",
			Syntax:     "key [CAPACITY capacity] [ERROR error] [EXPANSION expansion] [NOCREATE] [NONSCALING] ITEMS item [item ...]",
			Complexity: perItem, Arity: AtLeast(4), Flags: DenyOOM, Write: bfInsert, WriteSize: AtLeastPerElement(1)},
		{Name: "BF.EXISTS", Syntax: "key item", Summary: "Test an item against a Bloom filter: 0 is certainly absent, 1 probably present.",
			Complexity: perItem, Arity: Exactly(3), Flags: Fast, Read: bfExists, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "BF.MEXISTS", Syntax: "key item [item ...]", Summary: "Test several items against a Bloom filter.",
			Complexity: perItem, Arity: AtLeast(3), Read: bfMExists, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "BF.CARD", Syntax: "key", Summary: "Count the items that a Bloom filter took as new.",
			Complexity: "O(1)", Arity: Exactly(2), Flags: Fast, Read: bfCard, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "BF.INFO", Syntax: "key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]",
			Summary:    "Show a Bloom filter's capacity, size, layers, items and growth factor.",
			Complexity: "O(1)", Arity: Between(2, 3), Flags: Fast, Read: bfInfo, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "BF.DEBUG", Syntax: "key", Summary: "Describe each layer of a Bloom filter.",
			Complexity: "O(1)", Arity: Exactly(2), Flags: Fast, Read: bfDebug, ReadSize: ReadSize{Strings: ReadsStrings}},
		{Name: "BF.SCANDUMP", Syntax: "key iterator", Summary: "Export the next chunk of a Bloom filter.",
			Complexity: "O(B) for B bytes in the chunk.", Arity: Exactly(3), Read: bfScanDump,
			ReadSize: ReadSize{Strings: ReadsStrings, Elements: ReturnsAll}},
		{Name: "BF.LOADCHUNK", Syntax: "key iterator data", Summary: "Import a chunk that BF.SCANDUMP has exported.",
			Complexity: "O(B) for B bytes in the chunk.", Arity: Exactly(4), Flags: DenyOOM, Write: bfLoadChunk,
			WriteSize: Bounded()},
	}
	for i := range list {
		s := &list[i]
		s.SinceVersion = "8.0.0"
		s.DocGroup = "bf"
		s.ACLCategories = acl.Bloom
		s.Keys = KeyAt(1)
		s.SemanticsMin = keyspace.SemanticsOfDocuments
		if s.Write != nil {
			s.Keys = s.Keys.As("RW access update")
		}
	}
	return list
}

// Limits of a new filter, as in Redis.
const (
	bloomCapacityMax  = 1 << 30
	bloomExpansionMax = 1 << 15
)

const errNoBloom Error = "ERR not found"

func defaultBloomOptions() keyspace.BloomOptions {
	return keyspace.BloomOptions{Capacity: 100, ErrorRate: 0.01, Expansion: 2}
}

func bfReserve(c *WriteCall) (resp.Value, error) {
	o, err := c.bloomReserveOptions()
	if err != nil {
		return resp.None, err
	}
	f, err := c.Tx.Bloom(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if f.Exists() {
		return resp.None, Error("ERR item exists")
	}
	if err := f.Create(o); err != nil {
		return resp.None, err
	}
	f.Save()
	return resp.OK(), nil
}

func (a args) bloomReserveOptions() (o keyspace.BloomOptions, err error) {
	o = defaultBloomOptions()
	capacity, isInt := parseInt(a[3])
	switch o.ErrorRate, err = a.Float(2); {
	case err != nil:
		return o, Error("ERR bad error rate")
	case o.ErrorRate <= 0 || o.ErrorRate >= 1:
		return o, Error("ERR error rate must be in the range (0.000000, 1.000000)")
	case !isInt:
		return o, Error("ERR bad capacity")
	case capacity < 1 || capacity > bloomCapacityMax:
		return o, Error("ERR capacity must be in the range [1, 1073741824]")
	}
	o.Capacity = uint64(capacity)
	expands := false
	for i := 4; i < len(a); i++ {
		switch {
		case a.Is(i, "NONSCALING"):
			o.NonScaling = true
			continue
		case !a.Is(i, "EXPANSION"):
			return o, errSyntax
		case i+1 == len(a):
			return o, Error("ERR no expansion")
		}
		i++
		n, isInt := parseInt(a[i])
		if !isInt {
			return o, Error("ERR bad expansion")
		} else if n < 0 || n > bloomExpansionMax {
			return o, Error("ERR expansion must be in the range [0, 32768]")
		}
		o.Expansion, expands = uint32(n), n > 0
	}
	if expands && o.NonScaling {
		return o, Error("Nonscaling filters cannot expand")
	}
	return o, nil
}

// addToBloom adds items to the filter in argument 1, and returns a reply for each. It stops after
// an item that does not fit into a full filter. If o is nil, the filter must exist.
func (c *WriteCall) addToBloom(o *keyspace.BloomOptions, items [][]byte) (list listReply, err error) {
	f, err := c.Tx.Bloom(c.At(1))
	switch {
	case err != nil:
	case !f.Exists() && o == nil:
		err = errNoBloom
	case !f.Exists():
		err = f.Create(*o)
	}
	if err != nil {
		return list, err
	}
	list = c.newListReply(len(items))
	for _, item := range items {
		added, err := f.Add(item)
		if errors.Is(err, keyspace.ErrBloomSize) {
			return list, Error("ERR problem inserting into filter: it would be larger than proto-max-bulk-len")
		} else if err != nil {
			list.add(ErrorReply(err))
			break
		}
		list.add(bloomAnswer(c.Proto, added))
	}
	f.Save()
	return list, nil
}

// bloomAnswer is a boolean in RESP3, and an integer in RESP2, also for scripts.
func bloomAnswer(p resp.Protocol, yes bool) resp.Value {
	switch {
	case p == resp.RESP3:
		return resp.Bool(yes)
	case yes:
		return resp.Int(1)
	}
	return resp.Int(0)
}

func bfAdd(c *WriteCall) (resp.Value, error) {
	list, err := c.addToBloom(new(defaultBloomOptions()), c.From(2))
	if err != nil {
		return resp.None, err
	}
	return list.values[0], nil
}

func bfMAdd(c *WriteCall) (resp.Value, error) {
	list, err := c.addToBloom(new(defaultBloomOptions()), c.From(2))
	return list.array(), err
}

func bfInsert(c *WriteCall) (resp.Value, error) {
	o := defaultBloomOptions()
	create := true
	i := 2
	for ; i < c.Len()-1 && !c.Is(i, "ITEMS"); i++ {
		n, isInt := parseInt(c.At(i + 1))
		switch {
		case c.Is(i, "NOCREATE"):
			create = false
		case c.Is(i, "NONSCALING"):
			o.NonScaling = true
		case c.Is(i, "CAPACITY"):
			i++
			if !isInt || n < 1 || n > bloomCapacityMax {
				return resp.None, Error("Bad capacity")
			}
			o.Capacity = uint64(n)
		case c.Is(i, "EXPANSION"):
			i++
			if !isInt || n < 0 || n > bloomExpansionMax {
				return resp.None, Error("Bad expansion")
			}
			o.Expansion = uint32(n)
		case c.Is(i, "ERROR"):
			i++
			if o.ErrorRate, _ = c.Float(i); !(o.ErrorRate > 0 && o.ErrorRate < 1) {
				return resp.None, Error("Bad error rate")
			}
		default:
			return resp.None, Error("Unknown argument received")
		}
	}
	if i >= c.Len()-1 {
		return WrongArity("BF.INSERT"), nil
	}
	options := &o
	if !create {
		options = nil
	}
	list, err := c.addToBloom(options, c.From(i+1))
	return list.array(), err
}

func bfExists(c *ReadCall) (resp.Value, error) {
	f, ok, _ := c.View.Bloom(c.At(1)) // a key of another type counts as absent
	return bloomAnswer(c.Proto, ok && f.Has(c.At(2))), nil
}

func bfMExists(c *ReadCall) (resp.Value, error) {
	items := c.From(2)
	f, ok, _ := c.View.Bloom(c.At(1))
	if c.View.DeferLongRead(len(items) * max(len(f.Layers), 1)) {
		return resp.Null(), nil
	}
	var reply resp.Value
	c.View.UnlockedFor(len(items)*max(len(f.Layers), 1), func() {
		list := make([]resp.Value, len(items))
		for i, item := range items {
			list[i] = bloomAnswer(c.Proto, ok && f.Has(item))
		}
		reply = c.encodeIfLong(resp.Array(list...))
	})
	return reply, nil
}

func bfCard(c *ReadCall) (resp.Value, error) {
	f, _, err := c.View.Bloom(c.At(1))
	return resp.Int(int64(f.Items())), err
}

// existingBloom returns the filter in argument 1, or an error.
func (c *ReadCall) existingBloom() (keyspace.Bloom, error) {
	f, ok, err := c.View.Bloom(c.At(1))
	if err == nil && !ok {
		err = errNoBloom
	}
	return f, err
}

func bfInfo(c *ReadCall) (resp.Value, error) {
	f, err := c.existingBloom()
	if err != nil {
		return resp.None, err
	}
	const filterBytes, layerBytes = 32, 64 // what Redis counts in addition to the bits
	capacity := uint64(0)
	size := uint64(filterBytes)
	expansion := resp.Null()
	for _, l := range f.Layers {
		capacity, size = capacity+l.Capacity, size+layerBytes+l.Bytes
	}
	if f.Scales() {
		expansion = resp.Int(int64(f.Expansion))
	}
	pairs := []resp.Value{
		resp.Simple("Capacity"), resp.Int(int64(capacity)),
		resp.Simple("Size"), resp.Int(int64(size)),
		resp.Simple("Number of filters"), resp.Int(int64(len(f.Layers))),
		resp.Simple("Number of items inserted"), resp.Int(int64(f.Items())),
		resp.Simple("Expansion rate"), expansion,
	}
	if c.Len() == 2 {
		return resp.Map(pairs...), nil
	}
	for i, name := range [...]string{"CAPACITY", "SIZE", "FILTERS", "ITEMS", "EXPANSION"} {
		if c.Is(2, name) && c.Proto == resp.RESP3 {
			return resp.Map(pairs[2*i : 2*i+2]...), nil
		} else if c.Is(2, name) {
			return resp.Array(pairs[2*i+1]), nil
		}
	}
	return resp.None, Error("Invalid information value")
}

func bfDebug(c *ReadCall) (resp.Value, error) {
	f, err := c.existingBloom()
	list := []resp.Value{resp.Bulk(fmt.Appendf(nil, "size:%d", f.Items()))}
	for _, l := range f.Layers {
		list = append(list, resp.Bulk(fmt.Appendf(nil, "bytes:%d bits:%d hashes:%d hashwidth:64 capacity:%d size:%d ratio:%.6g",
			l.Bytes, 8*l.Bytes, l.Hashes, l.Capacity, l.Items, l.ErrorRate)))
	}
	return resp.Array(list...), err
}

// The iterator of BF.SCANDUMP is 0 before the header, and then one more than the bytes read so far.
func bfScanDump(c *ReadCall) (resp.Value, error) {
	f, err := c.existingBloom()
	if err != nil {
		return resp.None, err
	}
	iterator, ok := parseInt(c.At(2))
	if !ok {
		return resp.None, Error("Second argument must be numeric")
	}
	if iterator == 0 {
		return resp.Array(resp.Int(1), resp.Bulk(f.ScanHeader())), nil
	}
	chunk := f.Chunk(max(iterator, 0) - 1)
	if iterator += int64(len(chunk)); len(chunk) == 0 {
		iterator = 0
	}
	return resp.Array(resp.Int(iterator), resp.Bulk(chunk)), nil
}

func bfLoadChunk(c *WriteCall) (resp.Value, error) {
	iterator, ok := parseInt(c.At(2))
	if !ok {
		return resp.None, Error("ERR Second argument must be numeric")
	}
	f, err := c.Tx.Bloom(c.At(1))
	switch {
	case err != nil:
	case f.Exists():
		err = f.LoadChunk(min(max(iterator, 0), math.MaxUint32)-1-int64(len(c.At(3))), c.At(3))
	case iterator == 1:
		err = f.LoadHeader(c.At(3))
	default:
		err = errNoBloom
	}
	return resp.OK(), err
}
