package raftwire

import (
	"slices"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

const (
	pauseLeast = 500 * time.Millisecond // without any message; a leader sends ten heartbeats in that time, and is given up soon after
	pauseAfter = 250 * time.Millisecond // in which the messages of the pause are read
)

// heartbeats thins a leader's heartbeats on one connection. A member that was paused finds tens of thousands at its end, one for each read that
// others wanted confirmed. For each answer the leader would send the missing entries again, and answers that confirm a read cannot be thinned (see
// answers). So of heartbeats that follow each other only the last is delivered. It has the newest commit index, and confirming its read confirms all
// reads before it.
//
//	beat 5, beat 6, beat 7, entries, beat 8      is delivered as      beat 7, entries, beat 8
//
// This is done only behind a pause. The leader answers reads of other members under the name of the last one confirmed, which those members do not
// know, so they have to ask again. On a busy machine some heartbeats always follow each other, and the questions would never end.
type heartbeats struct {
	held  []pb.Message // the last heartbeat, while more has arrived behind it; one at most
	heard time.Time    // time of the last message; zero before the first
	until time.Time    // they are thinned
}

// thin removes heartbeats that are followed by another. If more has arrived, it keeps the last of the batch back for the next one.
func (h *heartbeats) thin(batch *pb.MessageBatch, now time.Time, more func() bool) {
	if !h.heard.IsZero() && now.Sub(h.heard) > pauseLeast {
		h.until = now.Add(pauseAfter)
	}
	h.heard = now
	if len(h.held) > 0 {
		batch.Requests = append(h.held, batch.Requests...)
		h.held = nil
	}
	if now.After(h.until) {
		return
	}
	list := batch.Requests
	if len(list) > 1 {
		kept := list[:0]
		for i := range list {
			if i+1 == len(list) || !repeats(&list[i], &list[i+1]) {
				kept = append(kept, list[i])
			}
		}
		list = kept
	}
	if last := len(list) - 1; last >= 0 && list[last].Type == pb.Heartbeat && more() {
		h.held, list = slices.Clone(list[last:]), list[:last]
	}
	batch.Requests = list
}

// repeats reports whether next is another heartbeat from the same leader to the same member.
func repeats(m, next *pb.Message) bool {
	return m.Type == pb.Heartbeat && next.Type == pb.Heartbeat &&
		m.Term == next.Term && m.From == next.From && m.To == next.To && m.ShardID == next.ShardID
}
