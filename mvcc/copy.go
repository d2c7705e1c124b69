package mvcc

import (
	"bytes"
	"errors"
	"math"
	"slices"
)

// A copy of some keys is read in pages: first the keys as of a revision, then the changes since. A Place says where the next page begins, and
// any replica can go on from there.
//
// To rebuild a collection as of that revision for each page would take too long. So the copy has only those elements that have not changed
// since. The changes that follow bring or remove all others:
//
//	at 5          RPUSH l a b c
//	at 6 and 7    LPOP l, RPUSH l d
//	a copy at 5   make l, put b, put c; then remove a, which is not there, and put d

// Limits of a page.
const (
	pieceOrders = 500       // after which a page ends; to take them needs a millisecond or two
	pieceBytes  = 256 << 10 // after which a page ends; a longer string is divided
	stepOrders  = 64        // that are read under one hold of the lock
	pageSteps   = 200       // of the walk over names, or of reading changes
	stepChanges = 500       // that one step reads

	orderedBytesMax = 1 << 20 // of a hash whose fields keep their order, for which one step reads them all
)

// Errors of Copy.
var (
	// ErrRecopy means that a change cannot be written as orders for some of the keys, such as the flush of a database. The copy has to begin again.
	ErrRecopy = errors.New("a change cannot be copied key by key")
	// ErrLeased means that a key has a shared lease. Orders do not carry those.
	ErrLeased = errors.New("a key has a lease, and leases are not copied")
)

// Choice says which keys are copied.
type Choice struct {
	Databases uint32                // those below this number
	Wanted    func(key []byte) bool // nil: all keys. Only then can whole databases be flushed and exchanged
}

func (c Choice) wants(key []byte) bool { return c.Wanted == nil || c.Wanted(key) }

func (c Choice) has(db uint64, key []byte) bool { return db < uint64(c.Databases) && c.wants(key) }

// Place is how far a copy has come. A new copy sets only Revision.
type Place struct {
	Revision uint64 `json:"revision"` // of the keys while Walk is not done; then the last one whose changes were read
	Walk     Walk   `json:"walk"`

	// These are set in the middle of the collection at Walk.Key.
	Tree  int    `json:"tree"` // 1: its elements, 2: its side
	Major uint64 `json:"major"`
	Name  []byte `json:"name"`
}

// Page is a part of a copy.
type Page struct {
	Pieces [][]byte // for Take, in order. There are several if a string is long, or if one revision has many changes
	Next   Place
	Newest bool // no changes were left to read

	// WholeAt is the revision up to which the page may lack elements that changed after the copy began.
	// The copy shows no state of the store before it has the changes up to there. WholeAt may be above
	// Store.Revision, since the walk also sees changes that are not published yet.
	WholeAt uint64

	orders, inPiece, bytes int
	leased                 bool
}

func (p *Page) add(o order) {
	if n := len(p.Pieces); n == 0 || p.inPiece == 2*pieceOrders || len(p.Pieces[n-1]) >= 2*pieceBytes {
		p.Pieces, p.inPiece = append(p.Pieces, nil), 0
	}
	last := &p.Pieces[len(p.Pieces)-1]
	before := len(*last)
	*last = o.append(*last)
	p.orders, p.inPiece, p.bytes = p.orders+1, p.inPiece+1, p.bytes+len(*last)-before
	p.leased = p.leased || o.attr.Lease != 0
}

// addString adds an order with a value of any length.
func (p *Page) addString(o order, value []byte) {
	if o.kind == orderPut && len(value) > pieceBytes {
		p.addSparse(o, value)
		return
	}
	for more := true; more; more = len(value) > 0 {
		n := min(len(value), pieceBytes)
		o.value, value = value[:n], value[n:]
		p.add(o)
		o.kind, o.number = orderPatch, o.number+uint64(n)
	}
}

// addSparse adds a long string without its pages of zeros, so that the gaps of a bitmap take no
// memory or disk in the target either. The first and the last page are always sent.
func (p *Page) addSparse(o order, value []byte) {
	for from, to := 0, 0; from < len(value); from = to {
		for from > 0 && from+sparsePage < len(value) && isZero(value[from:]) {
			from += sparsePage
		}
		to = from + sparsePage
		for to < len(value) && to-from < pieceBytes && !isZero(value[to:]) {
			to += sparsePage
		}
		o.number, o.value = uint64(from), value[from:min(to, len(value))]
		p.add(o)
		o.kind = orderPatch
	}
}

func (p *Page) full() bool { return p.orders >= pieceOrders || p.bytes >= pieceBytes }

// Copy returns the page that begins at a place. It takes the store's read lock for moments. After ErrFuture it may be called again; after
// any other error the copy cannot go on.
func (s *Store) Copy(from Place, keys Choice) (p Page, err error) {
	p.Next = from
	changes := ChangeReader{Store: s, copies: &keys}
	newest := s.Revision()
	for steps := 0; err == nil && steps < pageSteps && !p.full() && !p.Newest; steps++ {
		if !p.Next.Walk.Done {
			err = s.copyKeys(&p, keys)
			continue
		}
		p.Next.Revision, err = changes.Read(Revision{p.Next.Revision, math.MaxUint32}, stepChanges, pieceBytes, func(l *Logged) error { return p.addChange(l, keys) })
		p.Newest = p.Next.Revision >= newest
	}
	if err == nil && p.leased {
		err = ErrLeased
	}
	return p, err
}

func (s *Store) copyKeys(p *Page, keys Choice) error {
	s.RLock()
	defer s.RUnlock()
	v, err := s.At(p.Next.Revision)
	if err != nil {
		return err
	}
	p.WholeAt = s.current
	left := stepOrders
	room := func() bool { left--; return err == nil && left >= 0 && !p.full() }
	v.Step(&p.Next.Walk, keys.Databases, keys.wants, func(it *Item) (whole bool) {
		if !room() {
			return false
		}
		o := order{kind: orderPut, db: p.Next.Walk.DB, key: it.Key, attr: it.Attr}
		if it.Type != String {
			whole, err = s.copyElements(p, o, s.collection(it.coll), room)
			return whole
		}
		var value []byte
		value, err = v.Load(*it)
		p.addString(o, value)
		return true
	})
	return err
}

// copyElements goes on with a collection while there is room, and reports whether it came to the end. o is the order that makes the collection.
func (s *Store) copyElements(p *Page, o order, k *collection, room func() bool) (whole bool, err error) {
	at, c := &p.Next, s.open(s.forest, k, k.root, k.scores)
	if at.Tree == 0 {
		p.add(o)
		if fields, ok := orderedFields(c, o.attr.Type, at.Revision); ok {
			return true, p.addFields(o, c, fields)
		}
		at.Tree = 1
	}
	for whole = true; at.Tree == 1 || at.Tree == 2 && o.attr.Type == Stream; at.Tree, at.Major, at.Name = at.Tree+1, 0, nil {
		tree := c.Tree
		if o.kind = orderElement; at.Tree == 2 {
			tree, o.kind = c.Side, orderSide
		}
		rank, _ := tree.Rank(at.Major, at.Name)
		tree.Ascend(rank, func(e *Element) bool {
			if whole = room(); !whole {
				at.Major, at.Name = e.Major, bytes.Clone(e.Name)
			} else if e.Main <= at.Revision {
				o.number, o.name, o.attr.Deadline = e.Major, e.Name, e.Deadline
				o.value, err = c.Load(e)
				p.add(o)
			}
			return whole && err == nil
		})
		if !whole || err != nil {
			return false, err
		}
	}
	at.Tree = 0
	return true, nil
}

// orderedFields returns the fields of a small hash that have not changed since a revision, oldest
// first. Clients see them in that order, so the target has to write them in it.
func orderedFields(c Collection, t Type, main uint64) (fields []Element, ok bool) {
	if t != Hash || c.Len() > OrderedFieldsMax {
		return nil, false
	}
	size := 0
	c.Ascend(0, func(e *Element) bool {
		if e.Main <= main {
			fields, size = append(fields, *e), size+len(e.Name)+e.Len()
		}
		return size <= orderedBytesMax
	})
	slices.SortFunc(fields, func(a, b Element) int { return Revision{a.Main, a.Sub}.Compare(Revision{b.Main, b.Sub}) })
	return fields, size <= orderedBytesMax
}

func (p *Page) addFields(o order, c Collection, fields []Element) (err error) {
	o.kind = orderElement
	for i := range fields {
		e := &fields[i]
		o.number, o.name, o.attr.Deadline = e.Major, e.Name, e.Deadline
		if o.value, err = c.Load(e); err != nil {
			return err
		}
		p.add(o)
	}
	return nil
}

func (p *Page) addChange(l *Logged, keys Choice) error {
	chosen := keys.has(uint64(l.Database), l.Key)
	if l.Kind == ChangeBind && keys.Wanted == nil {
		return p.addBind(l, keys)
	}
	if l.Kind == ChangeBind || l.fromSpace != 0 && chosen != keys.has(uint64(l.FromDatabase), l.From) {
		return ErrRecopy
	}
	if !chosen || l.Moved { // the next change has the old name too
		return nil
	}
	o := order{kind: orderPut, db: l.Database, key: l.Key, attr: l.Attr}
	switch e := &l.Element; {
	case l.Kind == ChangeDelete:
		o.kind = orderDelete
	case l.Kind != ChangePut:
		o.kind, o.number, o.name, o.value, o.attr.Deadline = elementOrder(l), e.Major, e.Name, e.Value, e.Deadline
	case l.fromSpace != 0:
		o.kind, o.number, o.name = orderRename, uint64(l.FromDatabase), l.From
	case l.SameAttr, l.Attr.Type != String && !l.Made:
		o.kind = orderAttr
	case l.Part:
		o.kind, o.number = orderPatch, uint64(l.Offset)
		fallthrough
	default:
		p.addString(o, l.Value)
		return nil
	}
	p.add(o)
	return nil
}

func (p *Page) addBind(l *Logged, keys Choice) error {
	switch {
	case !keys.has(uint64(max(l.Database, l.FromDatabase)), nil):
		return ErrRecopy
	case l.Dropped:
		p.add(order{kind: orderFlush, db: l.Database})
	default:
		p.add(order{kind: orderSwap, db: l.Database, number: uint64(l.FromDatabase)})
	}
	return nil
}

func elementOrder(l *Logged) byte {
	switch {
	case l.now.kind == kindSide:
		return orderSide
	case l.now.kind == kindNoSide:
		return orderNoSide
	case l.Kind == ChangeElementPut:
		return orderElement
	case l.Last:
		return orderCutLast
	case l.Cut:
		return orderCutFirst
	}
	return orderRemove
}
