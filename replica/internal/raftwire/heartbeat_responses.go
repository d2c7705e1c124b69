package raftwire

import (
	"slices"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// responseGapMin is shorter than the interval between heartbeats.
const responseGapMin = 10 * time.Millisecond

// heartbeatResponseFilter drops redundant heartbeat responses on one connection. A member that was
// paused answers all heartbeats of the pause at once, hundreds of them. For each response the
// leader would resend the missing entries, the same megabyte each time, and would lose its
// leadership over that. One response is enough.
type heartbeatResponseFilter struct{ lastResponseAt time.Time }

// filter removes responses that follow another one too closely. It keeps those that confirm a read,
// which they name in their hint.
func (a *heartbeatResponseFilter) filter(batch *pb.MessageBatch, now time.Time) {
	batch.Requests = slices.DeleteFunc(batch.Requests, func(m pb.Message) bool {
		if m.Type != pb.HeartbeatResp || m.Hint != 0 {
			return false
		}
		if now.Sub(a.lastResponseAt) < responseGapMin {
			return true
		}
		a.lastResponseAt = now
		return false
	})
}
