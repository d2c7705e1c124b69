package raftwire

import (
	"slices"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// responseGapMin is shorter than the interval between heartbeats.
const responseGapMin = 10 * time.Millisecond

// responseFilter drops redundant heartbeat responses on one connection. A member that was paused
// answers all heartbeats of the pause at once, hundreds of them. For each response the leader would
// resend the missing entries, the same megabyte each time, and would lose its leadership over that.
// One response is enough.
type responseFilter struct{ last time.Time }

// filter removes responses that follow another one too closely. It keeps those that confirm a read,
// which they name in their hint.
func (a *responseFilter) filter(batch *pb.MessageBatch, now time.Time) {
	batch.Requests = slices.DeleteFunc(batch.Requests, func(m pb.Message) bool {
		if m.Type != pb.HeartbeatResp || m.Hint != 0 {
			return false
		}
		if now.Sub(a.last) < responseGapMin {
			return true
		}
		a.last = now
		return false
	})
}
