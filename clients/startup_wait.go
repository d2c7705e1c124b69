package clients

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/clients/early"
	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/resp"
)

// Redis runs HELLO, SELECT, SUBSCRIBE and the like while it loads, so clients do not repeat them
// after LOADING. A starting node may not know yet whether their user may run them, so they wait:
// first at the early port of package server, and then here. There are two exceptions:
//
//   - INFO waits only briefly, and then says no more than that the node is loading.
//   - A node that waits for other nodes may do so for ever. After early.Patience it answers
//     LOADING with the reason, and closes the connection when its startup ends.

func (svc *Service) commandWaitsForStartup(args [][]byte) bool {
	e, _ := svc.commands.Find(args[0]).Resolve(args)
	return e != nil && waitsForStartup(e)
}

// waitsForStartup leaves out RAFT, whose callers know LOADING.
func waitsForStartup(e *commandEntry) bool {
	return e.Flags&command.Loading != 0 && !strings.HasPrefix(e.FullName, "raft")
}

func isLoadingReply(v resp.Value) bool { return bytes.HasPrefix(v.Text(), []byte("LOADING ")) }

func (svc *Service) adopt(list []*early.Client) {
	for i, c := range list {
		svc.sockets.Adopt(c.Conn, i, func(opened sockets.Session) {
			s := opened.(socketSession)
			if c.Login != nil { // the stored users decide again, and the client gets no second reply
				s.replyMode, s.login.isRefused = replySkip, true
			}
			if input := slices.Concat(c.Login, c.Input); len(input) > 0 {
				s.Received(input)
			}
		})
	}
}

func (svc *Service) retryStartupWaits() {
	svc.onLoops(loopStepTimeMax, func(l *loop) { l.startup.retry() })
}

// startupWaits has the sessions of one loop that wait for startup, or were refused by it.
type startupWaits struct {
	waiting     []*Session
	isScheduled bool
}

// waitOrRefuse takes a command that cannot run before startup has got further.
func (w *startupWaits) waitOrRefuse(s *Session, e *commandEntry, args [][]byte, refusal resp.Value) waits.Reason {
	if !waitsForStartup(e) {
		s.reject(e, refusal)
		return waits.None
	}
	isInfo := early.AsksWhetherLoading(args) && s.transaction.queued == nil
	switch silence := time.Duration(s.svc.mono() - s.info.LastUsedNanos.Load()); {
	case mayWaitForStartup(s) && (!isInfo || silence < early.InfoPatience):
		return w.wait(s)
	case isInfo:
		s.reply(early.LoadingInfo)
	default:
		w.markRefused(s)
		s.reject(e, refusal)
	}
	return waits.None
}

// mayWaitForStartup is false for other nodes, which must learn that this one is starting.
func mayWaitForStartup(s *Session) bool {
	return !s.isInternal && !s.isFromNode() && !s.input.closed && s.drain.phase == notDraining && !isStartupStalled(s.svc)
}

// isStartupStalled reports whether the node has waited too long for other nodes.
func isStartupStalled(svc *Service) bool {
	return time.Since(svc.listeners.openedAt) >= early.Patience &&
		(!svc.replica.Leader().Known || svc.node.State.Has(nodestate.OlderMember))
}

func (w *startupWaits) wait(s *Session) waits.Reason {
	w.waiting = append(w.waiting, s)
	w.schedule(s.loop)
	return waits.Login
}

// markRefused is for a client that may overlook the refusal, and go on as if it had logged in or
// subscribed.
func (w *startupWaits) markRefused(s *Session) {
	s.login.isRefused = true
	w.schedule(s.loop)
}

func (w *startupWaits) schedule(l *loop) {
	if w.isScheduled || l.svc.ctx.Err() != nil {
		return
	}
	w.isScheduled = true
	time.AfterFunc(early.RetryInterval, func() {
		l.post(func() {
			isStarting := l.svc.node.State.IsStarting()
			if w.isScheduled = false; isStarting {
				w.schedule(l)
			}
			if w.retry(); !isStarting {
				closeRefused(l)
			}
		})
	})
}

func (w *startupWaits) retry() {
	waiting := w.waiting
	w.waiting = nil
	for _, s := range waiting {
		s.waits.Remove(waits.Login)
		s.resume()
		s.loop.markDirty(s)
	}
}

func closeRefused(l *loop) {
	for _, s := range l.sessionsByID {
		if s.login.isRefused && !s.mustWait() { // it may wait for the outcome of a login
			s.closeAfterReplies()
		}
	}
}
