package raftwire

import (
	"slices"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

const (
	// time without any message that counts as a pause; a leader sends ten heartbeats in that time,
	// and is replaced soon after
	pauseMin    = 500 * time.Millisecond
	drainWindow = 250 * time.Millisecond // time in which the messages that queued up during the pause are read
)

// heartbeatFilter drops redundant heartbeats of a leader on one connection. A member that was
// paused finds tens of thousands afterwards, one for each read that others wanted confirmed. For
// each response the leader would resend the missing entries, and responses that confirm a read
// cannot be dropped (see heartbeatResponseFilter). So only the last of consecutive heartbeats is
// delivered. It has the newest commit index, and confirming its read confirms all earlier reads.
//
//	beat 5, beat 6, beat 7, entries, beat 8      is delivered as      beat 7, entries, beat 8
//
// This is done only after a pause. The leader answers reads of other members with the context of
// the last one confirmed, which those members do not know, so they have to retry. On a busy machine
// some heartbeats are always consecutive, and the retries would never end.
type heartbeatFilter struct {
	deferredHeartbeat []pb.Message // the last heartbeat, while more data has arrived after it; at most one
	lastMessageAt     time.Time    // time of the last message; zero before the first
	filterUntil       time.Time    // heartbeats are filtered until then
}

// filter removes heartbeats that are followed by another. If more has arrived, it keeps the last of
// the batch back for the next one.
func (h *heartbeatFilter) filter(batch *pb.MessageBatch, now time.Time, more func() bool) {
	if !h.lastMessageAt.IsZero() && now.Sub(h.lastMessageAt) > pauseMin {
		h.filterUntil = now.Add(drainWindow)
	}
	h.lastMessageAt = now
	if len(h.deferredHeartbeat) > 0 {
		batch.Requests = append(h.deferredHeartbeat, batch.Requests...)
		h.deferredHeartbeat = nil
	}
	if now.After(h.filterUntil) {
		return
	}
	list := batch.Requests
	if len(list) > 1 {
		remaining := list[:0]
		for i := range list {
			if i+1 == len(list) || !repeats(&list[i], &list[i+1]) {
				remaining = append(remaining, list[i])
			}
		}
		list = remaining
	}
	if last := len(list) - 1; last >= 0 && list[last].Type == pb.Heartbeat && more() {
		h.deferredHeartbeat, list = slices.Clone(list[last:]), list[:last]
	}
	batch.Requests = list
}

// repeats reports whether next is another heartbeat from the same leader to the same member.
func repeats(m, next *pb.Message) bool {
	return m.Type == pb.Heartbeat && next.Type == pb.Heartbeat &&
		m.Term == next.Term && m.From == next.From && m.To == next.To && m.ShardID == next.ShardID
}
