package raftwire

import (
	"slices"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// answersApart is shorter than the interval between heartbeats.
const answersApart = 10 * time.Millisecond

// answers thins the answers to heartbeats on one connection. A member that was paused answers all heartbeats of the pause at once, hundreds of them.
// For each answer the leader would send the missing entries again, the same megabyte each time, and would lose its place over that. One answer is
// enough.
type answers struct{ last time.Time }

// thin removes answers that follow another one too closely. It keeps those that confirm a read, which they name in their hint.
func (a *answers) thin(batch *pb.MessageBatch, now time.Time) {
	batch.Requests = slices.DeleteFunc(batch.Requests, func(m pb.Message) bool {
		if m.Type != pb.HeartbeatResp || m.Hint != 0 {
			return false
		}
		if now.Sub(a.last) < answersApart {
			return true
		}
		a.last = now
		return false
	})
}
