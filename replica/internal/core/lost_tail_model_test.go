package core

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// This file enumerates all states of a group of three voters that acknowledge entries before they
// sync them. Terms and votes are always on disk. An election is one step, but a leader sees an
// acknowledgement at any later time, also after its sender has crashed.

var lossModelTerms = flag.Int("loss-model-terms", 2, "highest term in the model of durability replicated; 3 takes a minute")

const (
	lossVoters  = 3
	lossEntries = 3 // longest log
)

// lossRules are the rules of lost_tail.go. The zero value is plain Raft.
type lossRules struct {
	checkVoter     bool // a vote counts only for a log that ends after the voter's lost term
	checkCandidate bool // likewise for the candidate's own lost term
	raiseTerm      bool // a member that may have lost entries restarts in the next term
	syncFirst      bool // the first entry of a term is synced before it is acknowledged

	// A vote also counts if this holds for the candidate and the voter's lost term. It may be nil.
	hasLostTerm func(candidate lossMember, lostTerm int8) bool

	resumeVotes int // with this many votes a candidate wins in spite of the checks; 0: never

	// A group that resumes announces no loss if this holds for a voter and the candidate's log.
	isComplete func(voter lossMember, log lossLog) bool
}

// lossLog has the term of each entry, and zeros after the last one.
type lossLog [lossEntries]int8

func (l lossLog) length() (n int8) {
	for n < lossEntries && l[n] != 0 {
		n++
	}
	return n
}

func (l lossLog) lastTerm() int8 { return l[max(l.length(), 1)-1] }

func (l lossLog) prefix(n int8) (p lossLog) {
	copy(p[:n], l[:n])
	return p
}

func (l lossLog) contains(p lossLog) bool { return l.prefix(p.length()) == p }

func (l lossLog) upToDate(other lossLog) bool {
	return l.lastTerm() > other.lastTerm() || l.lastTerm() == other.lastTerm() && l.length() >= other.length()
}

type lossMember struct {
	term, lostTerm int8
	ledTerm        int8 // since its last crash; kept only with isComplete or hasLostTerm
	voted, leads   bool // in term
	log            lossLog
	synced         int8             // entries on disk
	match          [lossVoters]int8 // of a leader: entries that each member has acknowledged
}

type lossState struct {
	members   [lossVoters]lossMember
	committed lossLog // what clients may have seen
	durable   lossLog // the part of it that some member has synced
}

// lossModel generates the steps from a state.
type lossModel struct {
	lossRules
	termMax int8
	step    func(next lossState, violation, action string, member int)
}

func (m *lossModel) steps(s lossState) {
	for i, member := range s.members {
		m.elect(s, i)
		m.crash(s, i)
		next := s
		next.members[i].synced = member.log.length()
		m.step(next, "", "sync", i)
		if member.leads {
			m.lead(s, i)
		}
	}
}

// elect lets a candidate campaign in every possible term, among every set of voters.
func (m *lossModel) elect(s lossState, candidate int) {
	c := s.members[candidate]
	for term := c.term + 1; term <= m.termMax; term++ {
		for voters := range 1 << lossVoters {
			if voters&(1<<candidate) == 0 {
				continue
			}
			next, votes, counted, isComplete := s, 0, 0, false
			for i, v := range s.members {
				if voters&(1<<i) == 0 || v.term > term || v.term == term && v.voted || !c.log.upToDate(v.log) {
					continue
				}
				next.members[i] = lossMember{term: term, lostTerm: v.lostTerm, ledTerm: v.ledTerm, voted: true, log: v.log,
					synced: v.log.length()}
				isComplete = isComplete || m.isComplete != nil && m.isComplete(v, c.log)
				votes++
				if i == candidate || !m.checkVoter || covers(c.log, v) || m.hasLostTerm != nil && m.hasLostTerm(c, v.lostTerm) {
					counted++
				}
			}
			if m.checkCandidate && !covers(c.log, c) {
				counted = 0
			}
			violation := ""
			switch {
			case counted > lossVoters/2:
				if next.members[candidate].leads = true; !c.log.contains(s.committed) && !s.stale(term) {
					violation = "the leader lacks a committed entry"
				}
			case m.resumeVotes > 0 && votes >= m.resumeVotes:
				if next.members[candidate].leads = true; !c.log.contains(s.durable) && !s.stale(term) {
					violation = "the group resumes without a committed entry that a member has synced"
				}
				if isComplete && !c.log.contains(s.committed) && !s.stale(term) {
					violation = "the group resumes without a committed entry, and announces no loss"
				}
				for !c.log.contains(next.committed) && !s.stale(term) {
					next.committed = next.committed.prefix(next.committed.length() - 1) // the accepted loss
				}
			}
			m.step(next, violation, "campaign", candidate)
		}
	}
}

func covers(log lossLog, member lossMember) bool {
	return coversLostTail(uint64(log.lastTerm()), uint64(member.lostTerm))
}

// stale reports whether a later term has already committed an entry. A leader of term then can do
// no harm, and need not have that entry.
func (s lossState) stale(term int8) bool { return s.committed.lastTerm() > term }

// crash cuts a member's power. Any part of the unsynced entries survives.
func (m *lossModel) crash(s lossState, i int) {
	old := s.members[i]
	if old.term == 0 || old.term == m.termMax && m.raiseTerm {
		return
	}
	for n := old.synced; n <= old.log.length(); n++ {
		member := lossMember{term: old.term, lostTerm: old.term, voted: old.voted, log: old.log.prefix(n), synced: n}
		if m.raiseTerm {
			member.term, member.voted = member.lostTerm+1, false
		}
		next := s
		next.members[i] = member
		m.step(next, "", "power loss", i)
	}
}

// lead lets a leader append, replicate and commit.
func (m *lossModel) lead(s lossState, leader int) {
	l := s.members[leader]
	n := l.log.length()
	if n < lossEntries {
		next := s
		next.members[leader].log[n] = l.term
		if m.isComplete != nil || m.hasLostTerm != nil {
			next.members[leader].ledTerm = l.term
		}
		next.members[leader].match[leader] = n + 1
		m.syncFirstEntry(&next.members[leader], l.log)
		m.step(next, "", "append", leader)
	}
	for i, f := range s.members {
		if i == leader || f.term > l.term {
			continue
		}
		if f.log.length() < l.match[i] {
			m.step(s, "a heartbeat commits an entry that its receiver has lost", "heartbeat to", i)
		}
		for upTo := l.match[i] + 1; upTo <= n; upTo++ {
			next := s
			to := &next.members[i]
			if f.term < l.term {
				*to = lossMember{term: l.term, lostTerm: f.lostTerm, ledTerm: f.ledTerm, log: f.log, synced: f.log.length()}
			}
			if sent := l.log.prefix(upTo); !f.log.contains(sent) {
				for to.log = sent; !sent.contains(f.log.prefix(to.synced)); {
					to.synced--
				}
			}
			next.members[leader].match[i] = upTo
			m.syncFirstEntry(to, f.log)
			m.step(next, "", "replicate to", i)
		}
	}
	slices.Sort(l.match[:])
	if quorum := l.log.prefix(l.match[lossVoters/2]); quorum.lastTerm() == l.term && !s.committed.contains(quorum) {
		violation := ""
		if !quorum.contains(s.committed) {
			violation = "two different entries are committed at one index"
		}
		s.committed = quorum
		m.step(s, violation, "commit", leader)
	}
}

// syncFirstEntry syncs a member's log if it has gained the first entry of a term.
func (m *lossModel) syncFirstEntry(member *lossMember, before lossLog) {
	for i, term := range member.log[:member.log.length()] {
		if m.syncFirst && term != before[i] && (i == 0 || term != member.log[i-1]) {
			member.synced = member.log.length()
		}
	}
}

// noteDurable extends durable to the committed entries that some member has synced.
func (s *lossState) noteDurable() {
	for _, member := range s.members {
		for n := s.durable.length() + 1; n <= member.synced; n++ {
			if s.committed.contains(member.log.prefix(n)) {
				s.durable = member.log.prefix(n)
			}
		}
	}
}

// exploreLossModel searches breadth first. It returns the shortest counterexample, or "".
func exploreLossModel(rules lossRules, termMax int) (counterexample string, states int) {
	type visit struct {
		state  lossState
		parent int
		action string
		member int
	}
	visits, seen, current := []visit{{}}, map[lossState]bool{{}: true}, 0
	m := lossModel{lossRules: rules, termMax: int8(termMax)}
	m.step = func(next lossState, violation, action string, member int) {
		if violation != "" && counterexample == "" {
			trace := []string{violation}
			for v := (visit{next, current, action, member}); v.action != ""; v = visits[v.parent] {
				trace = append(trace, fmt.Sprintf("%s %d", v.action, v.member))
			}
			slices.Reverse(trace)
			counterexample = strings.Join(trace, "; ")
		}
		if rules.resumeVotes > 0 {
			next.noteDurable()
		}
		if !seen[next] {
			seen[next] = true
			visits = append(visits, visit{next, current, action, member})
		}
	}
	for ; current < len(visits) && counterexample == ""; current++ {
		m.steps(visits[current].state)
	}
	return counterexample, len(visits)
}

func TestLossModel(t *testing.T) {
	all := lossRules{checkVoter: true, checkCandidate: true, raiseTerm: true, syncFirst: true}
	for _, c := range []struct {
		name   string
		change func(*lossRules)
		safe   bool
	}{
		{"all rules", func(r *lossRules) {
			r.hasLostTerm = func(c lossMember, lostTerm int8) bool {
				g := lostEntriesGuard{ledTerm: uint64(c.ledTerm), campaign: electionCampaign{lastLogTerm: uint64(c.log.lastTerm())}}
				return g.covers(uint64(lostTerm))
			}
		}, true},
		{"a follower has all of its last term", func(r *lossRules) {
			r.hasLostTerm = func(c lossMember, lostTerm int8) bool { return c.log.lastTerm() == lostTerm }
		}, false},
		{"resuming with all votes", func(r *lossRules) {
			r.resumeVotes = lossVoters
			r.isComplete = func(voter lossMember, log lossLog) bool { return voter.ledTerm > 0 && voter.ledTerm == log.lastTerm() }
		}, true},
		{"any survivor has all entries", func(r *lossRules) {
			r.resumeVotes = lossVoters
			r.isComplete = func(voter lossMember, _ lossLog) bool { return voter.lostTerm == 0 }
		}, false},
		{"resuming with a majority", func(r *lossRules) { r.resumeVotes = lossVoters - 1 }, false},
		{"any vote counts", func(r *lossRules) { r.checkVoter = false }, false},
		{"any member may lead", func(r *lossRules) { r.checkCandidate = false }, false},
		{"restart in the same term", func(r *lossRules) { r.raiseTerm = false }, false},
	} {
		rules := all
		c.change(&rules)
		terms := *lossModelTerms
		if !c.safe {
			terms = max(terms, 3) // the search ends early
		}
		counterexample, states := exploreLossModel(rules, terms)
		t.Logf("%s: %d states. %s", c.name, states, counterexample)
		if safe := counterexample == ""; safe != c.safe {
			t.Errorf("%s: safe = %v, want %v", c.name, safe, c.safe)
		}
	}
}

// TestFirstEntryOfATermIsSynced follows one order of actions, since the counterexample needs more
// terms than a full search can visit. An entry of term 1 is committed by the first entry of term 3.
// Its two holders lose power, and the third member wins with a stray entry of term 2.
func TestFirstEntryOfATermIsSynced(t *testing.T) {
	actions := strings.Split("campaign 0, append 0, sync 0, campaign 1, append 1, sync 1, campaign 0, replicate to 2, sync 2, "+
		"append 0, replicate to 2, commit 0, power loss 0, power loss 2, campaign 1", ", ")
	for _, syncFirst := range []bool{false, true} {
		rules := lossRules{checkVoter: true, checkCandidate: true, raiseTerm: true, syncFirst: syncFirst, resumeVotes: lossVoters}
		m, states, safe := lossModel{lossRules: rules, termMax: 5}, map[lossState]bool{{}: true}, true
		for _, wanted := range actions {
			following := map[lossState]bool{}
			m.step = func(next lossState, violation, action string, member int) {
				if fmt.Sprint(action, " ", member) == wanted {
					next.noteDurable()
					following[next], safe = true, safe && violation == ""
				}
			}
			for s := range states {
				m.steps(s)
			}
			states = following
		}
		if safe != syncFirst || len(states) == 0 {
			t.Errorf("with the rule: %v, safe: %v, in %d states", syncFirst, safe, len(states))
		}
	}
}
