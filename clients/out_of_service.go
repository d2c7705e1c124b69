package clients

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
)

// A member that is out of service answers as one that is loading, so clients try again. It also
// closes their connections, so that they reach another member and forget what they have cached.

// refuseByState returns the reply to a command that the node's state does not allow, or None.
func refuseByState(s *Session, e *commandEntry) resp.Value {
	state := s.svc.node.State
	if state.IsStarting() && e.Flags&command.Loading == 0 && !(s.allowsStaleReads && e.Read != nil && e.Write == nil) {
		return s.svc.node.LoadingReply()
	}
	if reason := state.OutOfServiceReason(); reason != "" && needsService(e) {
		return resp.Error("LOADING " + reason)
	}
	if reason := state.Reason(nodestate.ClaimedByCluster); reason != "" && (!e.Keys.None() || e.UsesIndexes()) {
		return resp.Error("CLUSTERDOWN " + reason)
	}
	return resp.None
}

// needsService reports whether a member that is out of service refuses a command.
func needsService(e *commandEntry) bool {
	return e.Flags&command.AllowOutOfService == 0 && (e.Flags&command.Loading == 0 || e.Write != nil || e.Flags&command.NeedsLeader != 0)
}

// readError takes the result of a ReadIndex. A read that has waited since before the node went out
// of service fails too.
func readError(svc *Service, err error) error {
	if err == nil && svc.node.State.OutOfServiceReason() != "" {
		return replica.ErrNoQuorum
	}
	return err
}

// serviceWatch belongs to the goroutine of watchLeader.
type serviceWatch struct{ wasOutOfService bool }

// check drains all clients when the node goes out of service, and later those that it has refused.
func (w *serviceWatch) check(svc *Service) {
	drainsAll := !w.wasOutOfService
	w.wasOutOfService = svc.node.State.OutOfServiceReason() != "" && !svc.node.State.IsStarting()
	if !w.wasOutOfService {
		return
	}
	if drainsAll { // the replies to waiting writes would show the data
		svc.writer.Batcher.AbandonPending()
	}
	svc.onLoops(loopStepTimeMax, func(l *loop) {
		for _, s := range l.sessionsByID {
			last := s.info.lastCommand.Load()
			isClient := l != svc.listeners.inProcessLoop && (!s.isFromNode() || s.sharding.servesForwarded)
			if isClient && (drainsAll || last != nil && needsService(last)) {
				s.startDrain(drainPipeline)
			}
		}
	})
}
