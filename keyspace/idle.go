package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// Absent reports whether no key of that name exists. Like Find, it raises no event for a missing
// key.
func (v *View) Absent(key []byte) bool {
	_, exists := v.Find(key)
	return !exists
}

// peekCollection returns the collection at a key, and raises no event if it is missing. It returns
// false if the key is of another type, or if elements have deadlines: then even a command without
// other effects may have to delete expired ones.
func (v *View) peekCollection(key []byte, t mvcc.Type) (c mvcc.Collection, ok bool) {
	it, exists := v.Find(key)
	if !exists || it.Type != t {
		return c, false
	}
	c = v.openCollection(it)
	return c, c.ExpiringCount == 0
}

// HasNone reports whether key does not exist, or is of type t and has none of the named elements.
func (v *View) HasNone(key []byte, t mvcc.Type, names [][]byte) bool {
	c, ok := v.peekCollection(key, t)
	if !ok {
		return v.Absent(key)
	}
	for _, name := range names {
		if _, exists := c.Lookup(name); exists {
			return false
		}
	}
	return true
}

// HasElement reports whether key is of type t and has an element of that name.
func (v *View) HasElement(key []byte, t mvcc.Type, name []byte) bool {
	c, ok := v.peekCollection(key, t)
	if ok {
		_, ok = c.Lookup(name)
	}
	return ok
}

// HasScore reports whether key is a sorted set with a member of that name and score.
func (v *View) HasScore(key, name []byte, score float64) bool {
	c, ok := v.peekCollection(key, mvcc.ZSet)
	if !ok {
		return false
	}
	e, ok := c.Lookup(name)
	return ok && mvcc.Score(e.Value) == score
}

// listLacksLenMax is the longest list that ListLacks searches. If the item is found, the command
// has to search again.
const listLacksLenMax = 128

// ListLacks reports whether key does not exist, or is a short list without that item.
func (v *View) ListLacks(key, item []byte) bool {
	c, ok := v.peekCollection(key, mvcc.List)
	if !ok {
		return v.Absent(key)
	}
	if c.Len() > listLacksLenMax {
		return false
	}
	lacks := true
	c.Ascend(0, func(e *mvcc.Element) bool {
		lacks = !v.ElementIs(&c, e, item)
		return lacks
	})
	return lacks
}

// IsSetWith reports whether key is a set that has all the names. The lookup raises no event and
// does not count as an access.
func (v *View) IsSetWith(key []byte, names [][]byte) bool {
	it, exists := v.Find(key)
	if !exists || it.Type != mvcc.Set {
		return false
	}
	m := SetReader{collection: v.openCollection(it), keyExists: true}
	for _, name := range names {
		if !m.Has(name) {
			return false
		}
	}
	return true
}
