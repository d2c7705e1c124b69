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
	leasesByID         map[uint64]*Lease
	deadlineQueue      opaqueTree // of Lease
	attachmentsByGroup map[uint32]opaqueTree
}

// opaqueTree keeps btree's generics out of Table, or each package that can reach one would compile
// them again.
type opaqueTree any

// attachmentsOf returns nil if the group has none.
func attachmentsOf(t *Table, group uint32) *btree.BTreeG[keyAttachment] {
	g, _ := t.attachmentsByGroup[group].(*btree.BTreeG[keyAttachment])
	return g
}

func deadlinesOf(t *Table) *btree.BTreeG[Lease] { return t.deadlineQueue.(*btree.BTreeG[Lease]) }

func expiresBefore(a, b Lease) bool {
	if a.Deadline != b.Deadline {
		return a.Deadline < b.Deadline
	}
	return a.ID < b.ID
}

// treeDegree fits a node of attachments into a few cache lines.
const treeDegree = 32

type keyAttachment struct {
	leaseID   uint64
	keyHandle uint32
}

func (a keyAttachment) before(b keyAttachment) bool {
	if a.leaseID != b.leaseID {
		return a.leaseID < b.leaseID
	}
	return a.keyHandle < b.keyHandle
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{
		leasesByID: map[uint64]*Lease{}, deadlineQueue: btree.NewG(treeDegree, expiresBefore), attachmentsByGroup: map[uint32]opaqueTree{},
	}
}

// Lookup returns a lease, or nil if there is none. The Lease belongs to the table, and the caller
// must not change it.
func (t *Table) Lookup(id uint64) *Lease { return t.leasesByID[id] }

// Put grants a lease, or changes an existing one.
func (t *Table) Put(id uint64, ttl, deadline int64) {
	l := t.leasesByID[id]
	if l == nil {
		l = &Lease{ID: id}
		t.leasesByID[id] = l
	} else {
		deadlinesOf(t).Delete(*l)
	}
	l.TTL, l.Deadline = ttl, deadline
	deadlinesOf(t).ReplaceOrInsert(*l)
}

// Delete removes a lease. The caller has to remove its attachments.
func (t *Table) Delete(id uint64) {
	if l := t.leasesByID[id]; l != nil {
		deadlinesOf(t).Delete(*l)
		delete(t.leasesByID, id)
	}
}

// Attach attaches a thing to a lease. ref is the thing's handle.
func (t *Table) Attach(id uint64, group, ref uint32) {
	g := attachmentsOf(t, group)
	if g == nil {
		g = btree.NewG(treeDegree, keyAttachment.before)
		t.attachmentsByGroup[group] = g
	}
	g.ReplaceOrInsert(keyAttachment{id, ref})
}

// Detach detaches a thing from a lease. It does nothing if the thing is not attached.
func (t *Table) Detach(id uint64, group, ref uint32) {
	g := attachmentsOf(t, group)
	if g == nil {
		return
	}
	g.Delete(keyAttachment{id, ref})
	if g.Len() == 0 {
		delete(t.attachmentsByGroup, group)
	}
}

// Groups returns the groups that have attachments, ascending.
func (t *Table) Groups() []uint32 { return slices.Sorted(maps.Keys(t.attachmentsByGroup)) }

// Drop removes all attachments of a group.
func (t *Table) Drop(group uint32) { delete(t.attachmentsByGroup, group) }

// Refs returns the handles of the things attached to a lease. Their order differs between replicas,
// so sort them by key before they affect the log, the disk or a reply. The slice belongs to the
// caller.
func (t *Table) Refs(id uint64) []uint32 {
	var refs []uint32
	for _, group := range t.Groups() {
		attachmentsOf(t, group).AscendGreaterOrEqual(keyAttachment{id, 0}, func(a keyAttachment) bool {
			if a.leaseID == id {
				refs = append(refs, a.keyHandle)
			}
			return a.leaseID == id
		})
	}
	return refs
}

// Attached returns how many things of a group are attached to a lease.
func (t *Table) Attached(id uint64, group uint32) int {
	n := 0
	if g := attachmentsOf(t, group); g != nil {
		g.AscendGreaterOrEqual(keyAttachment{id, 0}, func(a keyAttachment) bool {
			if a.leaseID == id {
				n++
			}
			return a.leaseID == id
		})
	}
	return n
}

// Due calls fn for each lease whose deadline is at or before now, earliest first, until fn returns
// false. fn must not change the table.
func (t *Table) Due(now int64, fn func(*Lease) bool) {
	deadlinesOf(t).Ascend(func(l Lease) bool { return l.Deadline <= now && fn(t.leasesByID[l.ID]) })
}

// Next returns the earliest deadline.
func (t *Table) Next() (int64, bool) {
	first, ok := deadlinesOf(t).Min()
	return first.Deadline, ok
}

// IDs returns the ids of all leases, ascending.
func (t *Table) IDs() []uint64 { return slices.Sorted(maps.Keys(t.leasesByID)) }

// Len returns the number of leases.
func (t *Table) Len() int { return len(t.leasesByID) }
