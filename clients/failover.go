package clients

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/tick"
	"github.com/redoubt-db/redoubt/replica"
)

// This file drains the connections whose clients would not notice by themselves that they should
// reconnect:
//
//   - A member without a leader answers PING, so its clients stay although their commands fail. So
//     does one that is far behind another member.
//   - StackExchange.Redis writes only where INFO says master, and asks again only once a minute or
//     after a reconnect. It has a channel for such events, but does not subscribe with RESP3.

const (
	leaderCheckInterval     = time.Second // for changes of directives and of REPLICAOF
	leaderlessCheckInterval = 50 * time.Millisecond
	laggingCheckInterval    = 250 * time.Millisecond
	lagMin                  = time.Second            // a shorter timeout suits elections, but not the pauses of a busy member
	reelectionMax           = 500 * time.Millisecond // a leader that starts a new term keeps its clients for so long
)

// reportedRole is the role that INFO has shown to a StackExchange.Redis client; 0 if none.
type reportedRole uint8

const (
	reportedMaster reportedRole = iota + 1
	reportedReplica
)

// watchLeader runs until Close.
func (svc *Service) watchLeader() {
	var lostAt time.Time // zero while there is a leader
	var lag lagMeter
	var service serviceWatch
	for {
		service.check(svc)
		changed, interval := svc.replica.Changed(), leaderCheckInterval
		if svc.replica.Leader().Known || svc.node.State.IsStarting() {
			lostAt = time.Time{}
		} else if interval = leaderlessCheckInterval; lostAt.IsZero() {
			lostAt = time.Now()
		}
		timeout := time.Duration(svc.conf.Int("no-leader-timeout")) * time.Millisecond
		expired := timeout > 0 && !lostAt.IsZero() && time.Since(lostAt) >= timeout
		reason := "This node has had no leader for no-leader-timeout: disconnecting its clients"
		if timeout > 0 && lag.measure(time.Now(), svc.replica.Applied(), svc.node.AppliedElsewhere()) >= max(timeout, lagMin) &&
			!expired && !svc.node.State.IsStarting() {
			expired, reason = true, "This node is more than no-leader-timeout behind another member: disconnecting its clients"
		}
		if len(lag.samples) > 0 {
			interval = min(interval, laggingCheckInterval)
		}
		if was := svc.noLeaderTimedOut.Swap(expired); expired && !was {
			svc.log.Warn(reason)
			svc.onLoops(loopStepTimeMax, (*loop).drainLeaderless)
			svc.writer.Batcher.AbandonPending()
		}
		if svc.hasReportedRoles.Load() && (lostAt.IsZero() || time.Since(lostAt) > reelectionMax) {
			svc.onLoops(loopStepTimeMax, (*loop).drainOutdatedRoles)
		}
		select {
		case <-changed:
		case <-tick.After(interval):
		case <-svc.ctx.Done():
			return
		}
	}
}

// lagMeter measures for how long another member has had entries that this one has not applied. Load
// that slows all members alike does not show in it, and the member that is ahead never lags.
type lagMeter struct {
	samples []appliedSample // that this member has not reached, oldest first
}

type appliedSample struct {
	index uint64
	at    time.Time
}

// lagSamplesMax bounds the samples of a member that stays behind. Only the oldest ones matter.
const lagSamplesMax = 1024

// measure takes the applied index of this member, and the highest of the others that serve.
func (m *lagMeter) measure(now time.Time, own, others uint64) time.Duration {
	m.samples = slices.DeleteFunc(m.samples, func(s appliedSample) bool { return s.index <= own || s.index > others })
	if others <= own {
		return 0
	}
	if n := len(m.samples); n == 0 || m.samples[n-1].index < others && n < lagSamplesMax {
		m.samples = append(m.samples, appliedSample{others, now})
	}
	return now.Sub(m.samples[0].at)
}

// drainLeaderless fails the waiting reads, and drains the sessions that need a leader. It submits
// the staged writes, so that the caller can fail them too.
func (l *loop) drainLeaderless() {
	l.logins.failWaiting(l)
	for _, s := range l.sessionsByID {
		s.readIndexCallback.call(replica.ErrNoQuorum)
		if l != l.svc.listeners.inProcessLoop && !s.allowsStaleReads && (!s.isFromNode() || s.sharding.servesForwarded) {
			s.startDrain(drainReplies)
		}
	}
	if l.stagedWrites.needsSubmit {
		l.submitStage()
	}
	if l.collectedReads != nil {
		l.readIndexRequests.add(l.collectedReads)
		l.collectedReads = nil
	}
	l.readIndexRequests.run(len(l.readIndexRequests.requests), replica.ErrNoQuorum, l.runReadBatch)
}

// mustMoveFor reports whether the client has to send a command to a member that has a leader.
func (s *Session) mustMoveFor(e *commandEntry) bool {
	switch {
	case s.loop == s.svc.listeners.inProcessLoop:
		return false
	case e.Write != nil:
		return true
	case s.allowsStaleReads:
		return false
	}
	return e.Read != nil || !e.Keys.None() || e.Flags&command.NeedsLeader != 0 ||
		strings.HasPrefix(e.FullName, "pubsub|") && e.Flags&command.PubSub != 0 && s.svc.groupScope.inForce()
}

// recordRole is called before INFO runs.
func (s *Session) recordRole() {
	if s.reportedRole == 0 && strings.HasPrefix(stringOr(s.info.LibName.Load(), ""), "SE.Redis") && !s.svc.conf.Bool("cluster-enabled") {
		s.svc.hasReportedRoles.Store(true)
		s.reportedRole = s.svc.roleToReport(seesOneServer(s))
		version := stringOr(s.info.LibVer.Load(), "")
		if s.reportedRole == reportedMaster && !s.svc.replica.Leader().IsSelf && !seesOneServer(s) && needsSingleMaster(version) {
			s.svc.dotNetWarning.Do(func() {
				s.svc.log.Warn("With replica-read-only no, this release of StackExchange.Redis stays down after a failover if it uses "+
					"Sentinel or several addresses. Give it one address, upgrade it, or set replica-read-only yes",
					"version", version, "client", s.info.RemoteAddr)
			})
		}
	}
}

// needsSingleMaster reports whether a release of StackExchange.Redis that finds several masters
// never returns to those that it has not chosen.
func needsSingleMaster(version string) bool {
	v := make([]int, 3)
	_, err := fmt.Sscanf(version, "%d.%d.%d", &v[0], &v[1], &v[2])
	return err == nil && slices.Compare(v, []int{2, 8, 58}) >= 0 && slices.Compare(v, []int{2, 9, 17}) <= 0
}

func (svc *Service) roleToReport(asOneServer bool) reportedRole {
	if !svc.machine.IsReplica() && (asOneServer || svc.replica.Leader().IsSelf || !svc.conf.Bool("replica-read-only")) {
		return reportedMaster
	}
	return reportedReplica
}

func (l *loop) drainOutdatedRoles() {
	for _, s := range l.sessionsByID {
		if s.reportedRole != 0 && s.reportedRole != l.svc.roleToReport(seesOneServer(s)) {
			s.startDrain(drainPipeline)
		}
	}
}
