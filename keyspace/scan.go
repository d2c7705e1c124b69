package keyspace

import (
	"bytes"

	"github.com/redoubt-db/redoubt/internal/glob"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/mvcc"
)

// scanCountMax is how many keys Scan looks at on an event loop. A larger count runs elsewhere.
const scanCountMax = 1000

// stepsPerKeyVisit is the extra cost of visiting a key in name order, compared with an element.
const stepsPerKeyVisit = 20

// Keys returns the live keys that match the pattern, in order. If the pattern begins with literal
// bytes, it looks only at keys that begin with them. The result is valid as long as the view.
func (v *View) Keys(pattern []byte) [][]byte {
	prefix, exact := glob.LiteralPrefix(pattern)
	if exact {
		if it, ok := v.Find(prefix); ok {
			return [][]byte{v.stableBytes(it.Key)}
		}
		return nil
	}
	v.grantKeyScan()
	v.stepMeter.chargeBudgeted(2 * stepsPerSortedItem) // to find the prefix among all names
	if v.MayReleaseLock {
		if p, ok := v.withFixedRevision(); ok {
			keys, ok := p.keysInSteps(prefix, pattern)
			v.unmetNeed |= p.unmetNeed
			if ok {
				return keys
			}
			if v.historical {
				panic(&DiskError{Err: mvcc.ErrCompacted}) // the view's revision was compacted during a pause
			}
		}
	}
	var keys [][]byte
	v.storeView.Ascend(v.keyspace, prefix, func(it mvcc.Item) bool {
		v.ChargeWalk(1)
		v.stepMeter.chargeBudgeted(stepsPerKeyVisit)
		if !bytes.HasPrefix(it.Key, prefix) {
			return false
		}
		if v.Matches(pattern, it.Key) && v.live(&it) {
			v.stepMeter.chargeBudgeted(stepsPerReplyItem)
			keys = appendYielding(keys, v.stableBytes(it.Key))
		}
		return true
	})
	return keys
}

// keysInSteps is Keys on a view with a fixed revision, with pauses. It returns false if that
// revision was compacted in the meantime.
func (v *View) keysInSteps(prefix, pattern []byte) (keys [][]byte, ok bool) {
	var names byteArena
	var full [][][]byte // full batches, so that no long slice grows under the lock
	v.eachWithPrefix(prefix, func(it *mvcc.Item) bool {
		if v.Matches(pattern, it.Key) && v.live(it) {
			if keys = append(keys, names.copy(it.Key)); len(keys) == pauseEvery {
				full, keys = append(full, keys), make([][]byte, 0, pauseEvery)
			}
		}
		return true
	})
	ok = v.storeView.Err() == nil
	v.UnlockedFor(len(full)*pauseEvery, func() {
		all := make([][]byte, 0, len(full)*pauseEvery+len(keys))
		for _, some := range append(full, keys) {
			for _, key := range some {
				all = appendYielding(all, key)
			}
		}
		keys = all
	})
	return keys, ok
}

// eachWithPrefix calls fn with the keys that start with a prefix, in order, until fn returns false.
// It pauses every few keys, and stops if the view's revision is compacted in the meantime.
func (v *View) eachWithPrefix(prefix []byte, fn func(it *mvcc.Item) bool) {
	for from, more := prefix, true; more && v.storeView.Err() == nil; v.pause() {
		var last []byte
		var it mvcc.Item // one for all keys, since its address escapes
		steps := 0
		v.storeView.Ascend(v.keyspace, from, func(next mvcc.Item) bool {
			it = next
			v.ChargeWalk(1)
			v.stepMeter.chargeBudgeted(stepsPerKeyVisit)
			if !bytes.HasPrefix(it.Key, prefix) || !fn(&it) {
				return false
			}
			steps++
			last = it.Key
			return steps < pauseEvery
		})
		if more = steps == pauseEvery; more {
			from = append(append(make([]byte, 0, len(last)+1), last...), 0) // the first possible key after last
		}
	}
}

// byteArena holds copies of many small byte strings, in blocks that double.
type byteArena struct{ currentBlock []byte }

const (
	arenaFirst = 256 // bytes
	arenaBlock = 64 << 10
)

func (a *byteArena) copy(b []byte) []byte {
	if cap(a.currentBlock)-len(a.currentBlock) < len(b) {
		a.currentBlock = make([]byte, 0, max(arenaFirst, min(2*cap(a.currentBlock), arenaBlock), len(b)))
	}
	begin := len(a.currentBlock)
	a.currentBlock = append(a.currentBlock, b...)
	return a.currentBlock[begin:len(a.currentBlock):len(a.currentBlock)]
}

// Scan calls fn with the live keys among about count keys from the cursor on, which is 0 at first.
// It returns the next cursor, or 0 at the end. A key that exists from the first call to the last is
// shown exactly once.
func (v *View) Scan(cursor uint64, count int, pattern []byte, fn func(mvcc.Item)) (next uint64) {
	if count > scanCountMax && !v.mayReadDisk {
		v.unmetNeed |= NeedLong
		return 0
	}
	if slot.IsClusterCursor(cursor) && !v.resultsMayBeStored { // the group has left its cluster, so the scan starts again
		cursor = 0
	}
	v.grantKeyScan()
	if cursor == 0 && v.scanPrefix(count, pattern, fn) {
		return 0
	}
	for next = cursor; ; v.pause() {
		if v.storeView.Err() != nil {
			panic(&DiskError{Err: mvcc.ErrCompacted}) // the view's revision was compacted during a pause
		}
		next = v.scan(next, min(count, pauseEvery), func(it mvcc.Item) {
			v.ChargeWalk(1)
			v.ChargeReplies(3) // hash order causes random memory accesses, and the key is copied
			if (pattern == nil || v.Matches(pattern, it.Key)) && v.live(&it) {
				it.Key = v.stableBytes(it.Key)
				fn(it)
			}
		})
		if count -= pauseEvery; count <= 0 || next == 0 {
			return next
		}
	}
}

// scan calls the kind of scan that fits this view.
func (v *View) scan(cursor uint64, count int, fn func(mvcc.Item)) (next uint64) {
	if v.resultsMayBeStored {
		return v.storeView.ScanReplicated(v.keyspace, cursor, count, func(it mvcc.Item) {
			v.stepMeter.chargeBudgeted(stepsPerLookup) // hash order causes random memory accesses
			v.stepMeter.chargeScriptOnly(stepsPerLookup / 2)
			fn(it)
		})
	}
	return v.storeView.Scan(v.keyspace, cursor, count, fn)
}

// scanPrefix completes a scan in one call if at most count keys start with the literal prefix of
// the pattern.
func (v *View) scanPrefix(count int, pattern []byte, fn func(mvcc.Item)) bool {
	if v.historical {
		count = min(count, pauseEvery)
	}
	prefix, exact := glob.LiteralPrefix(pattern)
	if exact && pattern != nil {
		if it, ok := v.Inspect(prefix); ok {
			fn(it)
		}
		return true
	}
	if len(prefix) == 0 {
		return false
	}
	v.stepMeter.chargeScriptOnly(4 * stepsPerSortedItem) // the prefix is searched twice among all names
	left := count
	if v.eachWithPrefix(prefix, func(*mvcc.Item) bool { left--; return left >= 0 }); left < 0 {
		return false
	}
	v.eachWithPrefix(prefix, func(it *mvcc.Item) bool {
		if v.Matches(pattern, it.Key) && v.live(it) {
			it.Key = v.stableBytes(it.Key)
			fn(*it)
		}
		return true
	})
	if v.storeView.Err() != nil {
		panic(&DiskError{Err: mvcc.ErrCompacted}) // the view's revision was compacted during a pause
	}
	return true
}
