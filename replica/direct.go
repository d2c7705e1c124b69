package replica

import (
	"reflect"
	"time"
	"unsafe"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
)

// hookSend makes dragonboat's node write messages on the goroutine that produced them, if that does
// not block; see raftwire.Transport.Send. dragonboat has no option for that, so this replaces the
// function through which its node sends. It is called when the machine is opened, since the node
// sends nothing earlier.
//
// If a newer dragonboat has other fields, messages take the slower path, and
// TestMessagesAreSentDirectly fails.
func (r *Replica) hookSend() {
	user, err := r.nodeHost.GetNodeUser(shardID)
	if err != nil {
		return
	}
	r.ticker.attach(user, r.identity.nodeID, r.opts.TickInterval)
	send, ok := sendFunc(user)
	if !ok {
		return
	}
	viaDragonboat := *send
	sendNow := func(m raftpb.Message) {
		if !r.wireTransport.Send(&m) {
			viaDragonboat(m)
		}
	}
	r.commitDelayer.send = func(m raftpb.Message) {
		r.raftCallGate.RLock()
		defer r.raftCallGate.RUnlock()
		if !r.raftCallGate.closed {
			sendNow(m)
		}
	}
	r.readTracker.hook(r, user, viaDragonboat)
	r.sendMessage = func(m raftpb.Message) {
		r.ackTimes.sent(&m, time.Now)
		if r.readTracker.Sending(&m) && !r.commitDelayer.delay(&m) {
			sendNow(m)
		}
	}
	r.singleNode.sendHooked.Store(true)
	*send = func(m raftpb.Message) {
		r.singleNode.beforeSend(r.awaitSync)
		r.ticker.wake()
		r.lostEntriesGuard.beforeSend(&m)
		r.syncPolicy.beforeSend(&m)
		if m.Type == raftpb.InstallSnapshot {
			r.compactor.retainFor(m.To)
		}
		if !r.saveBarrier.delay(&m) {
			r.sendMessage(m)
		}
	}
}

// onSaved is called with the updates that the Raft log has written to disk.
func (r *Replica) onSaved(updates []raftpb.Update) {
	for i := range updates {
		r.readTracker.Saved(&updates[i])
	}
	if r.lostEntriesGuard.onSaved(updates) {
		r.log.Info("This node has recovered from the crash of its machine")
	}
	for _, m := range r.saveBarrier.release(updates) {
		r.sendMessage(m)
	}
}

// sendFunc returns a pointer to the field that holds dragonboat's send function.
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
func (r *Replica) Messages() int64 { return r.wireTransport.Received() }

// Bytes returns how many bytes this node has received from the other members, and sent to them.
func (r *Replica) Bytes() (in, out int64) { return r.wireTransport.Bytes() }
