package waitqueue

import (
	"cmp"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file finds the queues whose keys a batch has written.

// Touch records which queues may have new elements after the changes of one request. Apply calls it
// with the store's lock held.
func (set *Set[C]) Touch(changes []mvcc.Change) {
	set.mu.Lock()
	defer set.mu.Unlock()
	for i := range changes {
		if len(set.streamQueues) > 0 {
			set.touchStreams(&changes[i])
		}
		switch c := &changes[i]; c.Kind {
		case mvcc.ChangeElementPut, mvcc.ChangePut:
			for db := range set.queueCountByDB {
				l := set.queues[Key{Name: string(c.Key), DB: db, KeyType: c.NewAttrs.Type}]
				if set.touch(l); c.Kind == mvcc.ChangeElementPut {
					set.order.countElement(l)
				}
			}
		case mvcc.ChangeBind:
			if set.queueCountByDB[c.Database] > 0 && !slices.Contains(set.swappedOrFlushedDBs, c.Database) {
				set.swappedOrFlushedDBs = append(set.swappedOrFlushedDBs, c.Database)
			}
		}
	}
}

// touchStreams touches the queues of a stream if the change may concern their clients. The caller
// holds set.mu.
func (set *Set[C]) touchStreams(c *mvcc.Change) {
	entry := c.Kind == mvcc.ChangeElementPut && !c.IsStreamMeta && c.NewAttrs.Type == mvcc.Stream
	if !entry && c.Kind != mvcc.ChangePut && c.Kind != mvcc.ChangeDelete && !keyspace.DeletesGroup(c) {
		return
	}
	for db := range set.queueCountByDB {
		for _, id := range set.streamQueues[Key{Name: string(c.Key), DB: db, KeyType: mvcc.Stream}] {
			if set.touch(set.queues[id]); entry {
				set.order.countElement(set.queues[id])
			}
		}
	}
}

// touch marks a queue for the next TakeTouched. l may be nil. A queue in which no client can be
// retried now is skipped: either a retry in flight finds the new elements, or the queue is checked
// when that retry ends.
func (set *Set[C]) touch(l *waitQueue[C]) {
	if l != nil && !l.keyWasWritten && l.next() != nil {
		l.keyWasWritten = true
		set.touchedQueues = append(set.touchedQueues, l)
	}
}

// TakeTouched returns the queues that were touched since the last call, or all.
func (set *Set[C]) TakeTouched(all bool) []Key {
	set.mu.Lock()
	queues := set.touchedQueues
	for _, l := range queues {
		l.keyWasWritten = false
	}
	if all || len(set.swappedOrFlushedDBs) > 0 {
		queues = append(queues, set.queuesOf(set.swappedOrFlushedDBs, all)...)
	}
	set.touchedQueues, set.swappedOrFlushedDBs = nil, set.swappedOrFlushedDBs[:0]
	set.mu.Unlock()
	return idsOf(queues)
}

func idsOf[C any](queues []*waitQueue[C]) []Key {
	ids := make([]Key, len(queues))
	for i, l := range queues {
		ids[i] = l.id
	}
	return ids
}

// queuesOf returns the queues of some databases, or of all. The caller holds set.mu.
func (set *Set[C]) queuesOf(dbs []uint32, all bool) (queues []*waitQueue[C]) {
	for id, l := range set.queues {
		if all || slices.Contains(dbs, id.DB) {
			queues = append(queues, l)
		}
	}
	return sortedByArrival(queues)
}

// sortedByArrival puts the queue first whose first client has waited longest.
func sortedByArrival[C any](queues []*waitQueue[C]) []*waitQueue[C] {
	slices.SortFunc(queues, func(a, b *waitQueue[C]) int {
		return cmp.Or(cmp.Compare(a.first.waiter.arrivalSeq, b.first.waiter.arrivalSeq), cmp.Compare(a.id.Name, b.id.Name))
	})
	return queues
}
