package admin

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// This file has WAIT and WAITAOF. A quorum has every acknowledged write, so the other members are
// asked only if the client wants more than that.

// waitRequest is one call of either command.
type waitRequest struct {
	session  *clients.Session
	replicas int64
	deadline time.Time // zero if there is none
	onDisk   bool      // WAITAOF
}

func (nd *Node) waitReplicas(s *clients.Session, args [][]byte) resp.Value {
	replicas, ok := keyspace.ParseInt(args[1])
	if !ok {
		return argv.ErrNotInteger
	}
	return nd.wait(s, waitRequest{replicas: replicas}, args[2])
}

func (nd *Node) waitAOF(s *clients.Session, args [][]byte) resp.Value {
	local, ok := keyspace.ParseInt(args[1])
	switch {
	case !ok:
		return argv.ErrNotInteger
	case local != 0 && local != 1:
		return resp.Error("ERR value is out of range, value must between 0 and 1")
	}
	replicas, ok := keyspace.ParseInt(args[2])
	if !ok || replicas < 0 {
		return resp.Error("ERR value is out of range, must be positive")
	}
	return nd.wait(s, waitRequest{replicas: replicas, onDisk: true}, args[3])
}

func (nd *Node) wait(s *clients.Session, w waitRequest, timeout []byte) resp.Value {
	switch millis, ok := keyspace.ParseInt(timeout); {
	case !ok:
		return resp.Error("ERR timeout is not an integer or out of range")
	case millis < 0:
		return resp.Error("ERR timeout is negative")
	case millis > 0:
		w.deadline = time.Now().Add(time.Duration(min(millis, math.MaxInt32)) * time.Millisecond)
	}
	if w.onDisk && nd.Conf.View().IsInMemory() {
		return resp.Array(resp.Int(0), resp.Int(0))
	}
	w.session = s
	client := s.Peer()
	if client.InTransaction || nd.Replica.IsSingleNode() {
		w.replicas = 0
	}
	known, needsSync := nd.replicasWith(client.LastWriteRev), w.onDisk && MayDeferSyncs(nd.Conf)
	if int64(known) >= w.replicas && !needsSync {
		return w.reply(known)
	}
	finish := s.Suspend()
	answer := func(v resp.Value) { finish(func() resp.Value { return v }) }
	if needsSync {
		nd.awaitQuorumSync(w, answer)
	} else {
		nd.awaitReplicas(w, known, answer)
	}
	return resp.None
}

func (w waitRequest) reply(replicas int) resp.Value {
	if w.onDisk {
		return resp.Array(resp.Int(1), resp.Int(int64(replicas)))
	}
	return resp.Int(int64(replicas))
}

// awaitQuorumSync continues with awaitReplicas when all earlier writes are on this node's disk and
// on those of a quorum. If that fails or times out, the reply counts no disk.
func (nd *Node) awaitQuorumSync(w waitRequest, answer func(resp.Value)) {
	var isDecided atomic.Bool
	fail := func() {
		if !isDecided.Swap(true) {
			answer(resp.Array(resp.Int(0), resp.Int(0)))
		}
	}
	if left := time.Until(w.deadline); !w.deadline.IsZero() && left < nd.Writer.Timeout() {
		time.AfterFunc(left, fail)
	}
	nd.Writer.SubmitDurable(0, [][]byte{[]byte(command.Tick)}, func(_ []byte, failed bool) {
		if failed {
			fail()
			return
		}
		go func() { // apply must not wait for the disk
			if nd.Writer.AwaitSync(); !isDecided.Swap(true) {
				nd.awaitReplicas(w, nd.restOfQuorum(), answer)
			}
		}()
	})
}

// awaitReplicas asks the members that are not missing, unless enough are known to have the writes.
func (nd *Node) awaitReplicas(w waitRequest, known int, answer func(resp.Value)) {
	m := nd.Replica.Membership()
	others := slices.DeleteFunc(slices.Concat(m.Voters, m.Learners), func(node uint64) bool {
		return node == nd.Replica.ID() || nd.Group.Silence(node) >= members.StatusAgeMax
	})
	wanted := int(min(w.replicas, int64(len(others))))
	if known >= wanted {
		answer(w.reply(known))
		return
	}
	var timeout time.Duration
	if !w.deadline.IsZero() {
		timeout = max(time.Until(w.deadline), 1)
	}
	nd.Clients.AwaitReplicas(w.session, others, wanted, w.onDisk, timeout, func(confirmed int) { answer(w.reply(max(known, confirmed))) })
}

// replicasWith returns how many other nodes are known to have all writes up to rev. This node has
// acknowledged these writes, so a quorum has them. The result is the rest of that quorum, or more
// if more nodes have reported the revision.
func (nd *Node) replicasWith(rev uint64) int {
	m := nd.Replica.Membership()
	confirmed := 0
	for _, node := range slices.Concat(m.Voters, m.Learners) {
		if h, ok := nd.Group.LastStatus(node); ok && node != nd.Replica.ID() && h.Revision >= rev {
			confirmed++
		}
	}
	return max(nd.restOfQuorum(), confirmed)
}

// restOfQuorum returns how many other nodes are at least part of any quorum.
func (nd *Node) restOfQuorum() int {
	voters := nd.Replica.Membership().Voters
	if slices.Contains(voters, nd.Replica.ID()) {
		return len(voters) / 2
	}
	return len(voters)/2 + 1
}
