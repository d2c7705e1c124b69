package keyspace

import (
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// This file converts collections to and from dumps, for the table in types.go.

// dumpEach allocates a list for the elements of a tree, and calls add with each element.
func dumpEach[T any](v *View, tree mvcc.Tree, list *[]T, add func(e *mvcc.Element)) {
	v.UnlockedFor(tree.Len(), func() { *list = make([]T, 0, tree.Len()) })
	tree.Ascend(0, func(e *mvcc.Element) bool {
		v.work.chargeBudgeted(stepsPerLookup + (len(e.Name)+e.Len())/bytesCopiedPerStep)
		add(e)
		return true
	})
}

func dumpList(v *View, c *mvcc.Collection, d *rdb.Value) {
	dumpEach(v, c.Tree, &d.List, func(e *mvcc.Element) { d.List = append(d.List, v.ElementValue(c, e)) })
}

func dumpSet(v *View, c *mvcc.Collection, d *rdb.Value) {
	dumpEach(v, c.Tree, &d.Set, func(e *mvcc.Element) { d.Set = append(d.Set, e.Name) })
}

func dumpHash(v *View, c *mvcc.Collection, d *rdb.Value) {
	dumpEach(v, c.Tree, &d.Hash, func(e *mvcc.Element) {
		if e.Deadline == 0 || v.notExpired(e.Deadline) {
			d.Hash = append(d.Hash, rdb.Field{Name: e.Name, Value: v.ElementValue(c, e), Deadline: e.Deadline})
		}
	})
}

func dumpZSet(v *View, c *mvcc.Collection, d *rdb.Value) {
	dumpEach(v, c.Scores, &d.ZSet, func(e *mvcc.Element) {
		d.ZSet = append(d.ZSet, rdb.Member{Name: e.Name, Score: mvcc.MajorScore(e.Major)})
	})
}

func dumpStream(v *View, c *mvcc.Collection, d *rdb.Value) {
	s := v.streamContent(c)
	d.Stream, d.Form = s.dumpValue(), 0
}

func restoreList(e *elements, d *rdb.Value) {
	l := List{*e}
	l.Push(Right, d.List...)
	*e = l.elements
}

func restoreSet(e *elements, d *rdb.Value) {
	for _, name := range d.Set {
		e.put(mvcc.Element{Name: name})
	}
}

func restoreHash(e *elements, d *rdb.Value) {
	for _, f := range d.Hash {
		if f.Deadline == 0 || f.Deadline > e.tx.expiryTime {
			e.put(mvcc.Element{Name: f.Name, Value: f.Value, Deadline: f.Deadline})
		}
	}
	if e.Len() == 0 {
		e.deleteKey()
	}
}

func restoreZSet(e *elements, d *rdb.Value) {
	buf := new([8]byte)
	for _, m := range d.ZSet {
		e.put(scoredElement(Scored{m.Name, m.Score}, buf))
	}
}

func restoreStream(e *elements, d *rdb.Value) {
	s := Stream{elements: *e}
	s.restore(d.Stream)
	*e = s.elements
}
