package replica

import (
	"reflect"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
)

// applyBacklogLimiter keeps a slow member from delaying the others. A member is slow if it applies
// entries more slowly than they are written, or is installing a snapshot.
//
// dragonboat keeps entries in memory until they are applied. When a member has a gigabyte of them,
// the leader refuses all writes until it has less, and for at least ten election timeouts. So a
// member that has half of that, and is busy applying, drops further entries. They count as lost:
// the leader resends them or sends a snapshot, and the group continues with the other members.
// Uncommitted entries are in memory too, and they may need the next entry in order to be committed
// or replaced. So a member that has nothing left to apply accepts all entries.
//
// The leader sends missing entries, up to a megabyte, for each heartbeat response, and there is a
// heartbeat for each read that needs confirmation. While those entries would be dropped, only a few
// heartbeats are answered.
type applyBacklogLimiter struct {
	bytesMax uint64
	// nil until the node is started, or if dragonboat's fields have changed, which
	// TestSlowMemberStopsNobody detects
	inMemoryLogBytes   atomic.Pointer[byteCounter]
	isApplying         func() bool // reports whether the machine is applying something
	installingSnapshot atomic.Bool // the member is installing a snapshot

	heartbeatGapMin    time.Duration // shorter than the interval of a leader's own heartbeats
	lastHeartbeatNanos atomic.Int64  // when the last heartbeat was let through
}

// byteCounter is dragonboat's count of the bytes that it has in memory.
type byteCounter interface{ Get() uint64 }

// attach finds the counter in a field of dragonboat's node by reflection.
func (b *applyBacklogLimiter) attach(user dragonboat.INodeUser) {
	v := reflect.ValueOf(user)
	for _, name := range []string{"node", "p", "raft", "rl"} {
		if v.Kind() == reflect.Pointer {
			v = v.Elem()
		}
		if v.Kind() != reflect.Struct {
			return
		}
		v = v.FieldByName(name)
	}
	if !v.IsValid() || !v.CanAddr() {
		return
	}
	if size, ok := reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem().Interface().(byteCounter); ok {
		b.inMemoryLogBytes.Store(&size)
	}
}

// filter removes the messages for which this member has no capacity.
func (b *applyBacklogLimiter) filter(messages []raftpb.Message) []raftpb.Message {
	if !b.full() {
		return messages
	}
	return slices.DeleteFunc(messages, func(m raftpb.Message) bool {
		return m.Type == raftpb.Replicate || m.Type == raftpb.Heartbeat && !b.heartbeatDue(time.Now().UnixNano())
	})
}

func (b *applyBacklogLimiter) full() bool {
	size := b.inMemoryLogBytes.Load()
	return size != nil && (*size).Get() >= b.bytesMax && (b.installingSnapshot.Load() || b.isApplying())
}

// heartbeatDue reports whether it is time to let a heartbeat through. That is also so if the clock
// jumped back.
func (b *applyBacklogLimiter) heartbeatDue(now int64) bool {
	last := b.lastHeartbeatNanos.Load()
	return (now < last || now-last >= int64(b.heartbeatGapMin)) && b.lastHeartbeatNanos.CompareAndSwap(last, now)
}
