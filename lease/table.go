package lease

import (
	"maps"
	"slices"

	"github.com/google/btree"
)

// Lease is one shared lease.
type Lease struct {
	ID       uint64
	TTL      int64 // granted time to live, in milliseconds
	Deadline int64 // in milliseconds of log time
}

// Table holds the shared leases, their deadlines and their attachments. Not safe for concurrent
// use.
//
// Attachments are in one ordered set for each group, and not for each lease. So a million leases
// with one key each cost 16 bytes for each attachment, and a whole group can be removed at once. A
// lease and its attachments are independent of each other: either may be made or deleted first.
type Table struct {
	leases map[uint64]*Lease
	queue  *Queue[uint64]
	groups map[uint32]*btree.BTreeG[attachment]
}

// treeDegree fits a node of attachments into a few cache lines.
const treeDegree = 32

type attachment struct {
	id  uint64
	ref uint32
}

func (a attachment) before(b attachment) bool {
	if a.id != b.id {
		return a.id < b.id
	}
	return a.ref < b.ref
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{
		leases: map[uint64]*Lease{}, queue: NewQueue[uint64](), groups: map[uint32]*btree.BTreeG[attachment]{},
	}
}

// Lookup returns a lease, or nil if there is none. The Lease belongs to the table, and the caller
// must not change it.
func (t *Table) Lookup(id uint64) *Lease { return t.leases[id] }

// Put grants a lease, or changes an existing one.
func (t *Table) Put(id uint64, ttl, deadline int64) {
	l := t.leases[id]
	if l == nil {
		l = &Lease{ID: id}
		t.leases[id] = l
	} else {
		t.queue.Remove(l.Deadline, id)
	}
	l.TTL, l.Deadline = ttl, deadline
	t.queue.Add(deadline, id)
}

// Delete removes a lease. The caller has to remove its attachments.
func (t *Table) Delete(id uint64) {
	if l := t.leases[id]; l != nil {
		t.queue.Remove(l.Deadline, id)
		delete(t.leases, id)
	}
}

// Attach attaches a thing to a lease. ref is the thing's handle.
func (t *Table) Attach(id uint64, group, ref uint32) {
	g := t.groups[group]
	if g == nil {
		g = btree.NewG(treeDegree, attachment.before)
		t.groups[group] = g
	}
	g.ReplaceOrInsert(attachment{id, ref})
}

// Detach detaches a thing from a lease. It does nothing if the thing is not attached.
func (t *Table) Detach(id uint64, group, ref uint32) {
	g := t.groups[group]
	if g == nil {
		return
	}
	g.Delete(attachment{id, ref})
	if g.Len() == 0 {
		delete(t.groups, group)
	}
}

// Groups returns the groups that have attachments, ascending.
func (t *Table) Groups() []uint32 { return slices.Sorted(maps.Keys(t.groups)) }

// Drop removes all attachments of a group.
func (t *Table) Drop(group uint32) { delete(t.groups, group) }

// Refs returns the handles of the things attached to a lease. Their order differs between replicas,
// so sort them by key before they affect the log, the disk or a reply. The slice belongs to the
// caller.
func (t *Table) Refs(id uint64) []uint32 {
	var refs []uint32
	for _, group := range t.Groups() {
		t.groups[group].AscendGreaterOrEqual(attachment{id, 0}, func(a attachment) bool {
			if a.id == id {
				refs = append(refs, a.ref)
			}
			return a.id == id
		})
	}
	return refs
}

// Attached returns how many things of a group are attached to a lease.
func (t *Table) Attached(id uint64, group uint32) int {
	n := 0
	if g := t.groups[group]; g != nil {
		g.AscendGreaterOrEqual(attachment{id, 0}, func(a attachment) bool {
			if a.id == id {
				n++
			}
			return a.id == id
		})
	}
	return n
}

// Due calls fn for each lease whose deadline is at or before now, earliest first, until fn returns
// false. fn must not change the table.
func (t *Table) Due(now int64, fn func(*Lease) bool) {
	t.queue.Due(now, func(_ int64, id uint64) bool { return fn(t.leases[id]) })
}

// Next returns the earliest deadline.
func (t *Table) Next() (int64, bool) { return t.queue.Next() }

// IDs returns the ids of all leases, ascending.
func (t *Table) IDs() []uint64 { return slices.Sorted(maps.Keys(t.leases)) }

// Len returns the number of leases.
func (t *Table) Len() int { return len(t.leases) }
