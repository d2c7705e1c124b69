package command

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

const errSortNumber Error = "ERR One or more scores can't be converted into double"

// Sorts are SORT and SORT_RO.
func Sorts() []Spec {
	const (
		cost  = "O(N log N) for N elements, plus one key lookup per element and pattern."
		byGet = "BY and GET read keys whose names depend on the data."
		store = "STORE names a key, at no fixed position."
	)
	sorted := KeySpec{BeginIndex: 1, AccessFlags: "RO access"}
	unknown := KeySpec{AccessFlags: "RO access", Notes: byGet}
	categories := acl.Set | acl.SortedSet | acl.List | acl.Dangerous
	return []Spec{
		{Name: "SORT", SinceVersion: "1.0.0", DocGroup: "generic",
			Syntax: "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA] [STORE " +
				"destination]",
			Summary:         "Order a collection's elements by themselves or by other keys, and return or store them.",
			Complexity:      cost,
			RedisDifference: servedAsRead("no STORE"),
			Arity:           AtLeast(2),
			Keys: KeyPositions{First: 1, Last: 1, Step: 1, FindPositions: sortKeys}.WithSpecs(
				sorted, unknown, KeySpec{AccessFlags: "OW update", Notes: store}),
			KeyPatterns: sortPatterns, Flags: DenyOOM | Movable | AnyType, ACLCategories: categories,
			Read: sortRead, Write: sortInto, WriteSize: DataDependent(), WritesIf: sortStores,
			ReadSize: ReadSize{Keys: UnnamedKeys}},
		{Name: "SORT_RO", SinceVersion: "7.0.0", DocGroup: "generic",
			Syntax:     "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA]",
			Summary:    "Act as SORT without STORE.",
			Complexity: cost,
			Arity:      AtLeast(2), Keys: KeyAt(1).WithSpecs(sorted, unknown), KeyPatterns: sortPatterns, Flags: Movable,
			ACLCategories: categories,
			Read:          sortRead, ReadSize: ReadSize{Keys: UnnamedKeys, Slow: Superlinear}},
	}
}

// sortKeys returns the positions of the key to sort and of the last destination, if there is one.
func sortKeys(argv [][]byte) []int {
	positions := []int{1}
	store := 0
	for i := 2; i < len(argv); i++ {
		a := args(argv)
		switch {
		case a.Is(i, "LIMIT"):
			i += 2
		case a.Is(i, "GET"), a.Is(i, "BY"):
			i++
		case a.Is(i, "STORE") && i+1 < len(argv):
			store = i + 1
			i++
		}
	}
	if store > 0 {
		positions = append(positions, store)
	}
	return positions
}

func sortStores(argv [][]byte) bool { return len(sortKeys(argv)) > 1 }

// sortOptions reads the options. store is the destination, or nil without one.
func (a args) sortOptions(mayStore bool) (s keyspace.SortOptions, store []byte, err error) {
	s.Count = -1
	for i := 2; i < len(a); i++ {
		left := len(a) - i - 1
		switch {
		case a.Is(i, "ASC"):
			s.Descending = false
		case a.Is(i, "DESC"):
			s.Descending = true
		case a.Is(i, "ALPHA"):
			s.Alpha = true
		case a.Is(i, "LIMIT") && left >= 2:
			if s.Offset, err = a.Int(i + 1); err != nil {
				return s, nil, err
			}
			if s.Count, err = a.Int(i + 2); err != nil {
				return s, nil, err
			}
			i += 2
		case a.Is(i, "STORE") && left >= 1 && mayStore:
			store = a[i+1]
			s.StoresResult = true
			s.NeedsDefinedOrder = true
			i++
		case a.Is(i, "BY") && left >= 1:
			s.ByPattern = append([]byte{}, a[i+1]...)
			i++
		case a.Is(i, "GET") && left >= 1:
			s.GetPatterns = append(s.GetPatterns, a[i+1])
			i++
		default:
			return s, nil, errSyntax
		}
	}
	return s, store, nil
}

func sortReply(items [][]byte) resp.Value {
	list := make([]resp.Value, 0, len(items))
	for _, item := range items {
		if item == nil {
			list = append(list, resp.Null())
		} else {
			list = append(list, resp.Bulk(item))
		}
	}
	return resp.Array(list...)
}

func sortRead(c *ReadCall) (resp.Value, error) {
	s, _, err := c.sortOptions(false)
	if err != nil {
		return resp.None, err
	}
	s.NeedsDefinedOrder = c.inScript
	sorted, err := c.View.Sort(c.At(1), s)
	list := c.newListReply(len(sorted))
	c.View.UnlockedIfPinned(func() {
		for _, item := range sorted {
			list.add(bulkOrNull(item, item != nil))
		}
	})
	return list.array(), err
}

func sortInto(c *WriteCall) (resp.Value, error) {
	s, store, err := c.sortOptions(true)
	if err != nil {
		return resp.None, err
	}
	c.Tx.Lookup(c.At(1)) // first delete the key if it has expired
	view := c.Tx.ReadView()
	items, err := view.Sort(c.At(1), s)
	if err != nil || store == nil {
		return sortReply(items), err
	}
	for i, item := range items {
		// a scratch store does not free a collection that is replaced
		if c.Tx.ChargeCopy(len(item)); c.Tx.Scratch() == nil || s.GetPatterns != nil {
			items[i] = append([]byte{}, item...)
		}
	}
	if len(items) == 0 {
		if c.Tx.Delete(store) {
			c.Tx.Notify(keyspace.ClassGeneric, "del", store)
		}
		return resp.Int(0), nil
	}
	l := c.Tx.NewList(store)
	n := l.Push(keyspace.Right, items...)
	c.Tx.Notify(keyspace.ClassList, "sortstore", store)
	return resp.Int(int64(n)), nil
}
