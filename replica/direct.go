package replica

import (
	"reflect"
	"unsafe"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
)

// sendDirectly makes dragonboat's node write messages on the goroutine that made them, if that need not wait; see raftwire.Transport.Send. dragonboat
// has no option for that, so this replaces the function by which its node sends. It does so when the machine is opened, since the node sends nothing
// before.
//
// If a newer dragonboat has other fields, messages take the longer way, and TestMessagesAreSentDirectly fails.
func (r *Replica) sendDirectly() {
	user, err := r.nodeHost.GetNodeUser(shardID)
	if err != nil {
		return
	}
	send, ok := sendFunc(user)
	if !ok {
		return
	}
	through := *send
	r.silence.watched.Store(true)
	now := func(m raftpb.Message) {
		if !r.wire.Send(&m) {
			through(m)
		}
	}
	r.commits.send = func(m raftpb.Message) {
		r.calls.RLock()
		defer r.calls.RUnlock()
		if !r.calls.closed {
			now(m)
		}
	}
	r.send = func(m raftpb.Message) {
		if !r.commits.hold(&m) {
			now(m)
		}
	}
	*send = func(m raftpb.Message) {
		r.silence.spoke(r.awaitSync)
		if m.Type == raftpb.InstallSnapshot {
			r.compactor.snapshotTo(m.To)
		}
		if !r.ownDisk.hold(&m) {
			r.send(m)
		}
	}
}

// saved is told the last entry that Raft's log has on the disk.
func (r *Replica) saved(updates []raftpb.Update) {
	for _, m := range r.ownDisk.has(updates) {
		r.send(m)
	}
}

// sendFunc is dragonboat's variable that holds the function.
func sendFunc(user dragonboat.INodeUser) (*func(raftpb.Message), bool) {
	v := reflect.ValueOf(user)
	for _, name := range []string{"node", "sendRaftMessage"} {
		if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
			return nil, false
		}
		if v = v.Elem().FieldByName(name); !v.IsValid() {
			return nil, false
		}
	}
	if !v.CanAddr() || v.Type() != reflect.TypeFor[func(raftpb.Message)]() {
		return nil, false
	}
	return (*func(raftpb.Message))(unsafe.Pointer(v.UnsafeAddr())), true
}

// Messages counts the messages from other members.
func (r *Replica) Messages() int64 { return r.wire.Received() }

// Bytes returns how many bytes this node has received from the other members, and sent to them.
func (r *Replica) Bytes() (in, out int64) { return r.wire.Bytes() }
