package clients

import (
	"context"
	"time"
)

const (
	// answerTimeMax is how long a node that stops waits for the commands that it has started.
	answerTimeMax = time.Second
	// loopStepTimeMax is the time that the loops get for each of their last steps, even if the
	// writes in flight have used up the deadline. A loop that is stopped runs no posted functions.
	loopStepTimeMax  = 500 * time.Millisecond
	stopPollInterval = 2 * time.Millisecond
)

// Close drains all connections. It answers the started commands, and calls beforeDisconnect, which
// must decide all writes that are still in flight. Then it closes the listeners and half-closes the
// connections. Until then new commands and connections wait, since a client that is disconnected
// before the leader has changed would come back to this node.
//
// The caller must call wait, which stops the loops when the clients have closed their ends or ctx
// is done.
func (svc *Service) Close(beforeDisconnect func()) (wait func(ctx context.Context)) {
	if svc.listeners == nil {
		svc.cancel()
		beforeDisconnect()
		return func(context.Context) {}
	}
	svc.answerStartedCommands()
	svc.groupScope.reporter.Stop()
	svc.cancel()
	svc.onLoops(loopStepTimeMax, func(l *loop) { l.shuttingDown = true })
	beforeDisconnect()
	svc.onLoops(loopStepTimeMax, func(l *loop) {
		if l.index == 0 { // it accepts connections, so it must not be using the descriptors
			svc.sockets.CloseListeners()
		}
		l.releaseWithheld()
	})
	svc.onLoops(loopStepTimeMax, (*loop).disconnectAll)
	return svc.stopLoops
}

// answerStartedCommands drains applications first, since their commands may be forwarded to this
// node itself.
func (svc *Service) answerStartedCommands() {
	start := time.Now()
	svc.drainSessions(start.Add(pipelineGrace), func(s *Session) bool { return !s.isFromNode() })
	svc.drainSessions(start.Add(answerTimeMax), func(*Session) bool { return true })
}

// drainSessions returns when the selected sessions are drained, or at the deadline. Their
// connections stay open.
func (svc *Service) drainSessions(deadline time.Time, selects func(*Session) bool) {
	svc.repeatOnLoops(deadline, func(l *loop) bool {
		l.holdsConnections, l.drainsNewSessions = true, true
		drained := true
		for _, s := range l.sessionsByID {
			if selects(s) {
				s.startDrain(drainPipeline)
				drained = s.isDrained() && drained
			}
		}
		return drained
	})
}

// repeatOnLoops runs step on every loop until it returns true on all, or until the deadline.
func (svc *Service) repeatOnLoops(deadline time.Time, step func(*loop) bool) {
	for {
		busy := make(chan struct{}, len(svc.loops))
		svc.onLoops(time.Until(deadline), func(l *loop) {
			if !step(l) {
				busy <- struct{}{}
			}
		})
		if len(busy) == 0 || time.Now().After(deadline) {
			return
		}
		time.Sleep(stopPollInterval)
	}
}

// disconnectAll half-closes all connections, including those that still wait for a reply.
func (l *loop) disconnectAll() {
	l.holdsConnections = false
	l.flush()
	for _, s := range l.sessionsByID {
		s.halfClose()
	}
}

func (svc *Service) stopLoops(ctx context.Context) {
	for svc.halfClosedConns.Load() > 0 && ctx.Err() == nil {
		time.Sleep(stopPollInterval)
	}
	svc.onLoops(loopStepTimeMax, func(l *loop) {
		for _, s := range l.sessionsByID {
			s.close()
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), loopStepTimeMax)
	defer cancel()
	svc.sockets.Stop(ctx)
}

// onLoops posts fn to every loop, and waits until all have run it, or for the timeout.
func (svc *Service) onLoops(timeout time.Duration, fn func(*loop)) {
	done, expired := make(chan struct{}, len(svc.loops)), time.After(timeout)
	for _, l := range svc.loops {
		l.post(func() {
			fn(l)
			done <- struct{}{}
		})
	}
	for range svc.loops {
		select {
		case <-done:
		case <-expired:
			return
		}
	}
}
