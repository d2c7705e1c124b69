package readindex

import (
	"flag"
	"testing"
)

var fullModel = flag.Bool("full-model", false, "also check larger models: more rounds and entries, and several kinds of events together")

// leaseRule is a rule of leases.
type leaseRule int8

const (
	ruleNone leaseRule = iota
	ruleQuorumPromises
	ruleKeepPromise
	ruleNoPromiseAfterVote
	ruleInheritPromise
	ruleLeaseFromSend
	ruleShorten
	ruleLeaderAppliesAnnounced
	ruleLeaderPromises
	ruleGrantWithinLease
	ruleGrantFromStamp
	ruleGrantNamesProcess
	ruleGrantIndex
	ruleHolderAppliesLog
	ruleHolderReadsLogAtStart
	ruleCommitWaitsForHolder
	ruleLengthen
	ruleIgnoreOldRenewals
	ruleIgnoreOldAcks
	ruleTransferEndsLease
	ruleVoidPromises
	ruleReleaseWaitsForHolder
	ruleReleaseNamesRound
	ruleChangeEndsLease
	ruleChangeWaitsForHolder
)

// events are the things that may happen in a scenario, in addition to renewals, elections, and the
// delay, loss and reordering of messages.
type events uint8

const (
	writes events = 1 << iota
	restarts
	transfers
	changes
)

// leaseRules describes each rule, and names the events with which its absence shows.
var leaseRules = map[leaseRule]struct {
	text  string
	needs events
}{
	ruleQuorumPromises:         {"a lease needs the promises of a quorum", 0},
	ruleKeepPromise:            {"no vote leaves during a promise", 0},
	ruleNoPromiseAfterVote:     {"a member in a later term does not promise", 0},
	ruleInheritPromise:         {"a member that starts keeps its earlier promise", restarts},
	ruleLeaseFromSend:          {"the leader counts from when it asked", 0},
	ruleShorten:                {"the lease is a quarter shorter than the promise", 0},
	ruleLeaderAppliesAnnounced: {"the leader applies what it has announced before it reads", writes},
	ruleLeaderPromises:         {"the leader promises too", 0},
	ruleGrantWithinLease:       {"a grant is for the rest of the leader's lease", 0},
	ruleGrantFromStamp:         {"a holder counts from its acknowledgement", 0},
	ruleGrantNamesProcess:      {"a grant is for one process", restarts},
	ruleGrantIndex:             {"a new holder applies what the leader had", writes},
	ruleHolderAppliesLog:       {"a holder applies its log before it reads", writes},
	ruleHolderReadsLogAtStart:  {"that includes the log of its earlier process", writes | restarts},
	ruleCommitWaitsForHolder:   {"an entry is committed only when each holder has it", writes},
	ruleLengthen:               {"the leader waits a third longer than a grant lasts", writes},
	ruleIgnoreOldRenewals:      {"a holder ignores older renewals", writes},
	ruleIgnoreOldAcks:          {"an older acknowledgement does not end a newer grant", writes},
	ruleTransferEndsLease:      {"a transfer ends the leader's lease", transfers},
	ruleVoidPromises:           {"earlier promises do not count after that", transfers},
	ruleReleaseWaitsForHolder:  {"promises are released only when no follower has a lease", transfers},
	ruleReleaseNamesRound:      {"a release does not end later promises", transfers},
	ruleChangeEndsLease:        {"a membership change ends the leader's lease", changes},
	ruleChangeWaitsForHolder:   {"it is committed only when no follower has a lease", changes},
}

// Timers count real ticks, and each has the least favourable clock: promises and the leader's wait
// for a holder are as short as they can be, and leases as long. With shorten and lengthen both
// extremes are equal; without them they differ by a tick.
const (
	promiseTicks = 2
	roundsMax    = 3
)

// Where the messages of a round are. One that is never delivered is lost.
const (
	nowhere int8 = iota
	renewalSent
	ackSent
)

type roundState struct {
	atVoter, atHolder int8
	age               int8 // while a message to or from the voter is in flight
	grants            bool
	lease, index      int8
	otherProcess      bool
}

// leaseState is a group of three: the leader, a voter that makes promises, and a holder. The holder
// makes none and may vote at any time, so the vote of either of the others elects a new leader.
type leaseState struct {
	rounds [roundsMax + 1]roundState // from 1
	round  int8

	// The leader.
	lease, ownPromise, waitsForHolder int8 // ticks left
	voidRound, grantRound, grantIndex int8
	last, match, announced            int8 // 1 is the write
	leaderVoted, releaseWanted        bool
	transferred, changing             bool
	release                           int8 // the round in a release that is in flight

	// The voter.
	promise, inherited, promiseRound int8
	voterVoted, voterRestarted       bool

	// The holder.
	holds, holderRound, holderIndex int8
	holderLog, holderKnowsLog       int8
	holderRestarted                 bool

	visible int8 // 2 is a write of a later leader
}

// leaseStepper makes the successors of one state.
type leaseStepper struct {
	leaseState
	without leaseRule
	step    func(string, leaseState)
}

func (l *leaseStepper) do(action string, possible bool, change func(*leaseState)) {
	if possible {
		next := l.leaseState
		change(&next)
		l.step(action, next)
	}
}

// unless returns the value that holds with a rule, or the other one if that rule is left out.
func (l *leaseStepper) unless(rule leaseRule, with, without int8) int8 {
	if l.without == rule {
		return without
	}
	return with
}

func leaseModel(without leaseRule, allowed events, rounds int8) model[leaseState] {
	return model[leaseState]{
		next: func(s leaseState, step func(string, leaseState)) {
			x := &leaseStepper{s, without, step}
			x.timeAndElections()
			if s.round < rounds {
				x.renewals()
			}
			for i := int8(1); i <= s.round; i++ {
				x.deliveries(i)
			}
			for i, steps := range []func(){x.writes, x.restarts, x.transfers, x.changes} {
				if allowed&(1<<i) != 0 {
					steps()
				}
			}
		},
		stale: func(s leaseState) bool {
			x := &leaseStepper{without: without}
			atLeader := x.unless(ruleLeaderAppliesAnnounced, s.announced, 0)
			atHolder := max(x.unless(ruleGrantIndex, s.holderIndex, 0), x.unless(ruleHolderAppliesLog, s.holderKnowsLog, 0))
			return s.lease > 0 && !s.leaderVoted && atLeader < s.visible || s.holds > 0 && atHolder < s.visible
		},
	}
}

func (l *leaseStepper) timeAndElections() {
	l.do("tick", true, func(s *leaseState) {
		for _, timer := range []*int8{&s.lease, &s.ownPromise, &s.waitsForHolder, &s.promise, &s.inherited, &s.holds} {
			*timer = max(0, *timer-1)
		}
		for i := range s.rounds {
			r := &s.rounds[i]
			if r.atVoter != nowhere {
				r.age = min(r.age+1, promiseTicks+1)
			}
			r.lease = l.unless(ruleGrantFromStamp, max(0, r.lease-1), r.lease)
		}
	})
	l.do("the voter votes", l.unless(ruleKeepPromise, max(l.promise, l.inherited), 0) == 0, func(s *leaseState) { s.voterVoted = true })
	l.do("the leader votes", l.unless(ruleLeaderPromises, l.ownPromise, 0) == 0, func(s *leaseState) { s.leaderVoted = true })
	l.do("a later leader writes", l.voterVoted || l.leaderVoted, func(s *leaseState) { s.visible = 2 })
}

func (l *leaseStepper) renewals() {
	l.do("revoke", l.waitsForHolder > 0, func(s *leaseState) {
		s.round++
		s.rounds[s.round].atHolder = renewalSent
	})
	renew := func(s *leaseState) *roundState {
		s.round++
		s.ownPromise, s.releaseWanted, s.lease = promiseTicks, false, l.unless(ruleQuorumPromises, s.lease, promiseTicks)
		s.rounds[s.round] = roundState{atVoter: renewalSent, atHolder: renewalSent}
		return &s.rounds[s.round]
	}
	active := !l.leaderVoted && !l.changing
	l.do("renew", active, func(s *leaseState) { renew(s) })
	// The latest possible stamp is the moment of the grant itself.
	l.do("renew and grant", active && l.lease > 0, func(s *leaseState) {
		r := renew(s)
		if s.waitsForHolder == 0 {
			s.grantIndex = s.last
		}
		r.grants, r.lease, r.index = true, l.unless(ruleGrantWithinLease, s.lease, promiseTicks), s.grantIndex
		s.grantRound, s.waitsForHolder = s.round, max(s.waitsForHolder, l.unless(ruleLengthen, r.lease, r.lease-1))
	})
}

func (l *leaseStepper) deliveries(i int8) {
	r := l.rounds[i]
	l.do("the voter promises", r.atVoter == renewalSent && (!l.voterVoted || l.without == ruleNoPromiseAfterVote), func(s *leaseState) {
		s.promise, s.promiseRound, s.rounds[i].atVoter = promiseTicks, max(s.promiseRound, i), ackSent
	})
	l.do("the promise arrives", r.atVoter == ackSent, func(s *leaseState) {
		if i > l.unless(ruleVoidPromises, s.voidRound, 0) && !s.changing {
			s.lease = max(s.lease, l.unless(ruleShorten, promiseTicks, promiseTicks+1)-l.unless(ruleLeaseFromSend, r.age, 0))
		}
		s.rounds[i].atVoter, s.rounds[i].age = nowhere, 0
	})
	l.do("the holder gets a renewal", r.atHolder == renewalSent && i > l.unless(ruleIgnoreOldRenewals, l.holderRound, 0), func(
		s *leaseState,
	) {
		s.holderRound, s.holds, s.holderIndex = i, r.lease, r.index
		s.rounds[i] = roundState{atVoter: r.atVoter, age: r.age}
		if r.otherProcess { // after a reboot the stamp is a time of another clock
			s.holds = l.unless(ruleGrantNamesProcess, 0, promiseTicks)
		}
		if !r.grants || r.otherProcess && s.holds == 0 {
			s.rounds[i].atHolder = ackSent
		}
	})
	l.do("the leader learns that it holds none", r.atHolder == ackSent, func(s *leaseState) {
		if s.rounds[i].atHolder = nowhere; i >= l.unless(ruleIgnoreOldAcks, s.grantRound, 0) {
			s.waitsForHolder = 0
		}
	})
}

func (l *leaseStepper) writes() {
	l.do("append", l.last == 0, func(s *leaseState) { s.last = 1 })
	l.do("the holder saves", l.holderLog < l.last, func(s *leaseState) { s.holderLog, s.holderKnowsLog = 1, 1 })
	l.do("the leader learns that", l.match < l.holderLog, func(s *leaseState) { s.match = 1 })
	l.do("commit, and the voter applies", l.last == 1 && (l.match == 1 || l.unless(ruleCommitWaitsForHolder, l.waitsForHolder, 0) == 0),
		func(s *leaseState) { s.announced, s.visible = 1, max(s.visible, 1) })
}

func (l *leaseStepper) restarts() {
	l.do("the voter restarts", !l.voterRestarted, func(s *leaseState) {
		s.voterRestarted, s.promise, s.promiseRound, s.inherited = true, 0, 0, l.unless(ruleInheritPromise, promiseTicks, 0)
	})
	l.do("the holder restarts", !l.holderRestarted, func(s *leaseState) {
		s.holderRestarted, s.holds, s.holderRound, s.holderIndex = true, 0, 0, 0
		s.holderKnowsLog = l.unless(ruleHolderReadsLogAtStart, s.holderLog, 0)
		for i := range s.rounds {
			s.rounds[i].otherProcess = s.rounds[i].grants
		}
	})
}

// transfers include one that fails, after which the leader renews again.
func (l *leaseStepper) transfers() {
	l.do("transfer", !l.transferred && l.round > 0, func(s *leaseState) {
		s.transferred, s.releaseWanted, s.voidRound, s.lease = true, true, s.round, l.unless(ruleTransferEndsLease, 0, s.lease)
	})
	l.do("release", l.releaseWanted && l.unless(ruleReleaseWaitsForHolder, l.waitsForHolder, 0) == 0, func(s *leaseState) {
		s.releaseWanted, s.release, s.ownPromise = false, s.voidRound, 0
	})
	l.do("the release arrives", l.release > 0, func(s *leaseState) {
		if s.release = 0; l.unless(ruleReleaseNamesRound, l.promiseRound, 0) <= l.release {
			s.promise = 0
		}
	})
}

// changes assume the worst: once a change is committed, members that have promised nothing can
// elect a leader. One change that leaves a sole voter has that effect, and so do two of any kind.
func (l *leaseStepper) changes() {
	l.do("append a membership change", !l.changing, func(s *leaseState) {
		s.changing, s.lease = true, l.unless(ruleChangeEndsLease, 0, s.lease)
	})
	l.do("commit it, and a later leader writes", l.changing && l.unless(ruleChangeWaitsForHolder, l.waitsForHolder, 0) == 0,
		func(s *leaseState) { s.visible = 2 })
}

// TestLeaseModel checks the leases of leader and followers, and that each of their rules is
// necessary.
func TestLeaseModel(t *testing.T) {
	for name, allowed := range map[string]events{
		"writes": writes, "restarts": restarts, "transfers": transfers, "membership changes": changes,
	} {
		leaseModel(ruleNone, allowed, 2).mustBeSafe(t, name)
		if *fullModel {
			leaseModel(ruleNone, allowed, roundsMax).mustBeSafe(t, name+", three rounds")
		}
	}
	if *fullModel {
		leaseModel(ruleNone, writes|transfers|changes, 2).mustBeSafe(t, "writes, transfers and membership changes")
		leaseModel(ruleNone, writes|restarts, 2).mustBeSafe(t, "writes and restarts")
	}
	for rule := ruleNone + 1; int(rule) <= len(leaseRules); rule++ {
		m := leaseModel(rule, leaseRules[rule].needs, 2)
		if rule == ruleIgnoreOldRenewals || rule == ruleHolderReadsLogAtStart { // these need a third round, so skip the first
			m.start = leaseState{lease: promiseTicks, ownPromise: promiseTicks, promise: promiseTicks}
		}
		m.mustFail(t, leaseRules[rule].text)
	}
}
