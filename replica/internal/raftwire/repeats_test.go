package raftwire

import (
	"testing"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// TestRepeats: only a heartbeat of the same leader, in the same term and to the same member, makes
// the one before it needless.
func TestRepeats(t *testing.T) {
	beat := pb.Message{Type: pb.Heartbeat, Term: 3, From: 1, To: 2, ShardID: 1, Commit: 5}
	for _, c := range []struct {
		name   string
		change func(next *pb.Message)
		want   bool
	}{
		{"commits more", func(m *pb.Message) { m.Commit = 6 }, true},
		{"the next term", func(m *pb.Message) { m.Term = 4 }, false},
		{"another leader", func(m *pb.Message) { m.From = 3 }, false},
		{"to another member", func(m *pb.Message) { m.To = 3 }, false},
		{"of another group", func(m *pb.Message) { m.ShardID = 2 }, false},
		{"entries", func(m *pb.Message) { m.Type = pb.Replicate }, false},
	} {
		next := beat
		c.change(&next)
		if got := repeats(&beat, &next); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
