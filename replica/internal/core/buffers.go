package core

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// The library carries the data of an entry, but not its buffer. So this file remembers the buffers
// of the log's entries, gives references to outgoing messages, and releases each buffer once its
// entry is applied and has left the cache. Entries that are refused, replaced or already in the log
// are left to the garbage collector.
//
// A leader's library also copies each proposal into fresh memory. So it gets only the header, and
// its copy is pointed to the whole data before anybody reads it. The library has counted the entry
// as that short by then, in the first message to each follower and among the uncommitted bytes.
// Therefore an entry is passed whole while many such bytes are outstanding, and the library's
// limits take effect.

const (
	uncountedBytesMax      = 4 << 20  // from there on, the library counts further entries
	uncountedEntryBytesMax = 16 << 20 // it always counts a longer one
)

// entryBuffers has the core's references.
type entryBuffers struct {
	// stepped has the entries of the message that the library has just got, until its next Ready.
	// Each has the index that it would get in the log, or 0 if it is forwarded.
	stepped []raftmsg.Entry
	logged  []raftmsg.Entry // the entries of the log that have a buffer, ascending

	uncounted      []uncountedEntry // ascending; some member may lack them
	uncountedBytes int
}

type uncountedEntry struct {
	index uint64
	bytes int
}

func hasBuffer(e raftmsg.Entry) bool { return e.Buffer != nil }

// stepAppend passes a leader's entries to the library. The caller calls process next.
func (c *Core) stepAppend(m *raftmsg.Message) {
	c.step(toRaft(m))
	c.buffers.stepped = append(c.buffers.stepped, m.Entries...)
}

// stepProposal passes a proposal to the library. The caller calls process next.
func (c *Core) stepProposal(m *raftmsg.Message) error {
	b, converted := &c.buffers, toRaft(m)
	if !slices.ContainsFunc(m.Entries, hasBuffer) {
		return c.node.Step(converted)
	}
	c.process() // for the role and the last index
	isShortened := c.isLeader() && len(m.Entries) == 1 && c.mayLeaveUncounted(len(m.Entries[0].Data))
	if isShortened {
		converted.Entries[0].Data = m.Entries[0].Data[:raftmsg.CommandHeaderLen]
	}
	if err := c.node.Step(converted); err != nil {
		return err
	}
	for i, e := range m.Entries {
		if e.Index = 0; c.isLeader() {
			e.Index = c.lastIndex + 1 + uint64(i)
		}
		b.stepped = append(b.stepped, e)
	}
	if size := len(m.Entries[0].Data); isShortened {
		b.uncounted, b.uncountedBytes = append(b.uncounted, uncountedEntry{c.lastIndex + 1, size}), b.uncountedBytes+size
	}
	return nil
}

// mayLeaveUncounted reports whether a leader's library may get only the header of an entry.
func (c *Core) mayLeaveUncounted(size int) bool {
	b := &c.buffers
	b.forgetUncounted(min(c.appliedIndex, c.indexOnAllPeers()))
	if b.uncountedBytes >= uncountedBytesMax { // a member that is down has nothing in flight
		index := c.appliedIndex
		c.node.WithProgress(func(_ uint64, _ raft.ProgressType, progress tracker.Progress) {
			if progress.State == tracker.StateReplicate {
				index = min(index, progress.Match)
			}
		})
		b.forgetUncounted(index)
	}
	return b.uncountedBytes < uncountedBytesMax && size <= uncountedEntryBytesMax
}

func (b *entryBuffers) forgetUncounted(upTo uint64) {
	n := 0
	for ; n < len(b.uncounted) && b.uncounted[n].index <= upTo; n++ {
		b.uncountedBytes -= b.uncounted[n].bytes
	}
	b.uncounted = slices.Delete(b.uncounted, 0, n)
}

// adopt keeps the buffers of the entries that the library has appended, which it has in both forms.
// The library then refers to those buffers, and no longer to its own copies.
func (b *entryBuffers) adopt(entries []raftmsg.Entry, raftEntries []*pb.Entry) {
	for _, stepped := range b.stepped {
		i := stepped.Index - entries[0].Index
		if stepped.Buffer == nil || i >= uint64(len(entries)) {
			continue
		}
		if e := &entries[i]; !bytes.HasPrefix(e.Data, stepped.Data[:raftmsg.CommandHeaderLen]) {
			panic(fmt.Sprintf("core: entry %d has the key %x, and not %x", e.Index, e.Key(), stepped.Key()))
		}
		entries[i].Data, entries[i].Buffer = stepped.Data, stepped.Buffer
		raftEntries[i].Data = stepped.Data
		b.logged = append(b.logged, entries[i])
	}
}

// endStep is called when the library's output for the stepped entries is handled.
func (b *entryBuffers) endStep() {
	clear(b.stepped)
	b.stepped = b.stepped[:0]
}

// attach gives an outgoing message a reference to each buffer that it reads.
func (b *entryBuffers) attach(m *raftmsg.Message) {
	for i := range m.Entries {
		e := &m.Entries[i]
		if m.Type == raftmsg.Propose && len(b.stepped) == len(m.Entries) && isSameMemory(e, &b.stepped[i]) {
			e.Buffer, b.stepped[i].Buffer = b.stepped[i].Buffer, nil // the core has no further use for it
		} else if at, found := b.search(e.Index); found && isSameMemory(e, &b.logged[at]) {
			e.Buffer = b.logged[at].Buffer.Retain()
		}
	}
}

func isSameMemory(a, b *raftmsg.Entry) bool {
	return len(a.Data) > 0 && len(b.Data) > 0 && &a.Data[0] == &b.Data[0]
}

func (b *entryBuffers) search(index uint64) (at int, found bool) {
	return slices.BinarySearchFunc(b.logged, index, func(e raftmsg.Entry, index uint64) int { return cmp.Compare(e.Index, index) })
}

// truncate drops the buffers after an index without releasing them, since a save may be reading.
func (b *entryBuffers) truncate(last uint64) {
	at, _ := b.search(last + 1)
	b.logged = slices.Delete(b.logged, at, len(b.logged))
}

// releaseBuffers releases the buffers that neither the library, the log nor the machine will read
// again. The library must have no output left, since its messages hold no references.
func (c *Core) releaseBuffers() {
	b := &c.buffers
	n, _ := b.search(min(c.appliedIndex+1, c.storage.firstCached()))
	for _, e := range b.logged[:n] {
		e.Buffer.Release()
	}
	b.logged = slices.Delete(b.logged, 0, n)
}
