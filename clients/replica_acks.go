package clients

import (
	"slices"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/acks"
	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
)

// Requests of RAFT MEMBER-CALL. A member replies OK when it has applied all committed writes, or
// also has them on disk.
const (
	appliedVerb = "APPLIED"
	syncedVerb  = "SYNCED"
)

const (
	// ackTimeMax is how long a member may take. It is below 3 s, which is a common timeout.
	ackTimeMax = 2 * time.Second
	// ackGrace is for how long a draining session still waits for members. It leaves time for the
	// rest of its pipeline, which the client might otherwise repeat.
	ackGrace = pipelineGrace / 3
)

// replicaAcks asks the other members on behalf of WAIT and WAITAOF.
type replicaAcks struct {
	peers           *peers.Client
	applied, synced acks.Counter // separate, so that a slow disk delays no WAIT
}

func newReplicaAcks(o peers.Options) *replicaAcks {
	a := &replicaAcks{peers: peers.New(o)}
	a.applied.Ask = func(member uint64) acks.Outcome { return a.ask(member, appliedVerb) }
	a.synced.Ask = func(member uint64) acks.Outcome { return a.ask(member, syncedVerb) }
	return a
}

func (a *replicaAcks) ask(member uint64, verb string) acks.Outcome {
	start, one := time.Now(), slices.DeleteFunc(a.peers.Others(), func(m peers.Member) bool { return m.NodeID != member })
	switch {
	case len(a.peers.Call(one, ackTimeMax, verb)) > 0:
		return acks.Confirmed
	case time.Since(start) >= peers.CallTimeMax: // also if the dial or the member has given up first
		return acks.TimedOut
	}
	return acks.Failed
}

// AwaitReplicas asks other members whether they have all committed writes: see acks.Counter.Await.
// A drain of the session ends the wait. Any goroutine may call it.
func (svc *Service) AwaitReplicas(s *Session, nodes []uint64, wanted int, onDisk bool, timeout time.Duration, answer func(confirmed int)) {
	var once sync.Once
	done := func(confirmed int) { once.Do(func() { answer(confirmed) }) }
	s.loop.post(func() {
		s.onDrain = func() { time.AfterFunc(ackGrace-s.drainTime(), func() { done(0) }) }
		if s.drain.phase != notDraining {
			s.onDrain()
		}
	})
	counter := &svc.groupScope.acks.applied
	if onDisk {
		counter = &svc.groupScope.acks.synced
	}
	counter.Await(nodes, wanted, timeout, done)
}

// awaitsReplicas reports whether a command is WAIT or WAITAOF.
func awaitsReplicas(e *commandEntry) bool { return e.FullName == "wait" || e.FullName == "waitaof" }

// confirmWrites answers those requests.
func confirmWrites(s *Session, onDisk bool) resp.Value {
	if s.svc.node.State.IsStarting() || s.svc.noLeaderTimedOut.Load() {
		return commit.NoQuorum
	}
	s.suspend()
	awaitReadIndex(s, ackTimeMax, func(err error) {
		switch {
		case err != nil:
			s.answer(commit.NoQuorum)
		case onDisk:
			go func() { // apply must not wait for the disk
				s.svc.writer.AwaitSync()
				s.answer(resp.OK())
			}()
		default:
			s.answer(resp.OK())
		}
	})
	return resp.None
}
