package replica

import (
	"reflect"
	"slices"
	"time"
	"unsafe"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
)

const soleVoterAttemptsMax = 100 // attempts, one per tick, before a sole voter waits for the election timeout

// electSoleVoter makes the only voter of a group the leader at once. In Raft a node first waits for
// an election timeout, in case there is a leader. A sole voter would spend most of a second of each
// startup on that.
//
// It sends TimeoutNow, Raft's message for leadership transfer. That message makes a node start an
// election now, and is safe at any node and time: the Raft thesis compares it to a clock that
// jumps. dragonboat has no API for it, so this uses a field of its node. If a newer dragonboat has
// other fields, startup takes longer, and TestLoneVoterLeadsAtOnce fails.
func (r *Replica) electSoleVoter() {
	messages, ok := messageQueue(r.nodeUser)
	if !ok {
		return
	}
	tick := time.NewTicker(r.opts.TickInterval)
	defer tick.Stop()
	for range soleVoterAttemptsMax {
		select {
		case <-tick.C:
		case <-r.stop:
			return
		}
		if r.Leader().Known {
			return
		}
		if r.isSoleMember() {
			messages.Add(raftpb.Message{Type: raftpb.TimeoutNow, ShardID: shardID, From: r.identity.nodeID, To: r.identity.nodeID})
		}
	}
}

// isSoleMember reports whether this node is certainly the only member. The applied membership is
// not enough: the first node of any group is the only member in the first entries of its log, and
// sees that while it replays them. It must have applied its whole log, since only an entry in that
// log can add a node to a group of one.
func (r *Replica) isSoleMember() bool {
	applied, ok := appliedByRaft(r.nodeUser)
	log, err := r.nodeHost.GetLogReader(shardID)
	if !ok || err != nil {
		return false
	}
	_, last := log.GetRange()
	return isSoleMember(r.identity.nodeID, applied, last, r.Membership())
}

func isSoleMember(node, applied, last uint64, m Membership) bool {
	return applied == last && len(m.Learners) == 0 && slices.Equal(m.Voters, []uint64{node})
}

// raftMessageQueue is dragonboat's queue of messages to a node.
type raftMessageQueue interface {
	Add(raftpb.Message) (added, closed bool)
}

func messageQueue(user dragonboat.INodeUser) (raftMessageQueue, bool) {
	v := reflect.ValueOf(user)
	for _, name := range []string{"node", "mq"} {
		if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
			return nil, false
		}
		v = v.Elem().FieldByName(name)
	}
	if !v.IsValid() || !v.CanAddr() {
		return nil, false
	}
	messages, ok := reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem().Interface().(raftMessageQueue)
	return messages, ok
}
