package raftwire

import (
	"testing"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// TestHeartbeatResponsesAreFiltered: of the answers to the heartbeats of a long pause only one is
// delivered. Answers that confirm reads, and other messages, are all delivered.
func TestHeartbeatResponsesAreFiltered(t *testing.T) {
	var a heartbeatResponseFilter
	start := time.Now()
	for i, want := range []int{4, 3, 4} { // the second batch arrives at once, the third when the next heartbeat may have been answered
		batch := pb.MessageBatch{
			Requests: []pb.Message{{Type: pb.ReplicateResp}, {Type: pb.HeartbeatResp, Hint: 7}, {Type: pb.HeartbeatResp, Hint: 8}},
		}
		for range 300 {
			batch.Requests = append(batch.Requests, pb.Message{Type: pb.HeartbeatResp})
		}
		a.filter(&batch, start.Add(time.Duration(i/2)*responseGapMin))
		if len(batch.Requests) != want {
			t.Errorf("%d messages are left of batch %d, want %d", len(batch.Requests), i, want)
		}
	}
}
