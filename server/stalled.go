package server

import (
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/replica"
)

// stallMax is how long the log or the store may hang without an alarm. It is shorter than the time
// after which the other members suspect the network.
const stallMax = 8 * time.Second

func (srv *Server) stalledReason() string {
	switch {
	case srv.replica.LacksSpaceForSnapshot():
		return "this member cannot catch up, because its disk has no space for a snapshot: even with durability memory, it needs " +
			"space for one copy of the data; enlarge its volume"
	case srv.state.IsStarting():
		return ""
	}
	return describeStall(srv.replica.Stall())
}

// describeStall names what hangs. The log comes first, since the store may be waiting for it.
func describeStall(s replica.Stall) string {
	switch {
	case s.Log > stallMax:
		return fmt.Sprintf("a write to this member's Raft log has not returned for %v: check the disk of its directory raft",
			s.Log.Round(time.Second))
	case s.Store > stallMax:
		return fmt.Sprintf("this member receives entries, but its store has applied none for %v: check the disk of its directory data, "+
			"unless one request takes that long on all members", s.Store.Round(time.Second))
	}
	return ""
}
