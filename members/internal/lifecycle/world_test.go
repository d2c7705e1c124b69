package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// This file has a model of several deployments on one network. Unlike the nodes, it knows which
// deployment each machine belongs to, and which writes each volume has. A tick is a second.

const namePrefix = "name of " // before an address

// history is an acknowledged write, with those before it.
type history struct{ previous *history }

func (h *history) contains(write *history) bool {
	for h != write && h != nil {
		h = h.previous
	}
	return h == write
}

type volume struct {
	Report
	writes *history
	size   int // see Replacement.Size
}

type machine struct {
	volume
	owner                *deployment
	address              string
	join, initialCluster []string
	unmounted            *volume
	isUp, isCutOff       bool
	isSick               bool // it answers, but takes no entries and casts no vote
	hasVanished          bool // its address does not even refuse connections
	exitsAt              int  // the end of shutdown-delay; 0 before SIGTERM

	request           Request
	askedAt, joinedAt int

	isOpen, hasJoined bool
	neighbors         []uint64
	last              Decision
	via               volume // of the last decision
	lastFor           time.Duration
}

type deployment struct {
	name     string // also the address of its load balancer
	isCache  bool
	declares bool // expected-voters
	size     int
	contacts contactStyle
	machines []*machine
	local    *localMachine // may be nil

	release        release
	lostAfterTicks int
	copyTicks      int // that a new member needs to catch up
	incompleteAt   int // of release7: when a voter was last missing
}

func (d *deployment) replacement() (r Replacement) {
	if r.LostAfter = time.Duration(d.lostAfterTicks) * time.Second; d.declares {
		r.ExpectedVoters = d.size
	}
	return r
}

// term is the ticks in which a group has had a leader without a break.
type term struct{ from, to int }

type world struct {
	random      *rand.Rand
	deployments []*deployment
	owners      map[uint64]*deployment // by group ID
	terms       map[uint64]term        // likewise
	machines    map[uint64]*machine    // by node ID
	lastContact map[uint64]int         // likewise
	lastEntry   map[uint64]int         // likewise
	freed       []string               // addresses
	now         int
	lastID      uint64
	trace       []string
}

func newWorld(seed uint64) *world {
	return &world{random: rand.New(rand.NewPCG(seed, 0)), owners: map[uint64]*deployment{}, machines: map[uint64]*machine{},
		lastContact: map[uint64]int{}, lastEntry: map[uint64]int{}, terms: map[uint64]term{}}
}

// outcome ends a sequence, as the value of a panic. It is "" if no rule was broken.
type outcome string

func (w *world) fail(format string, args ...any) { panic(outcome(fmt.Sprintf(format, args...))) }

func (w *world) catch(sequence func()) (result outcome) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case outcome:
			result = r
		default:
			panic(r)
		}
	}()
	sequence()
	return ""
}

func (w *world) log(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprint(w.now, " ")+fmt.Sprintf(format, args...))
}

func (w *world) newID() uint64 { w.lastID++; return w.lastID }

func (w *world) running() (list []*machine) {
	for _, d := range w.deployments {
		for _, m := range d.machines {
			if m.isUp {
				list = append(list, m)
			}
		}
	}
	return list
}

// reach returns the machine that answers at a contact, or nil.
func (w *world) reach(from *machine, contact string) *machine {
	for _, d := range w.deployments {
		for _, m := range d.machines {
			isThere := m.address == strings.TrimPrefix(contact, namePrefix) || contact == d.name && m.isReady()
			if isThere && m.isUp && m.isCutOff == from.isCutOff && m.State != Closed {
				return m
			}
		}
	}
	return nil
}

func (m *machine) isReady() bool { return m.isUp && m.isJoinable() && m.hasJoined && m.exitsAt == 0 }

func (m *machine) addCaller(address string) {
	if !slices.Contains(m.Callers, address) {
		m.Callers = append(slices.Clip(m.Callers), address)
	}
}

func (w *world) start(m *machine) {
	m.isUp, m.isOpen, m.HasLeader, m.IsServing, m.IsNew, m.MayFound, m.hasJoined = true, false, false, false, false, false, true
	m.Address, m.Resumes, m.ConfigHash = m.address, m.owner.isCache, fmt.Sprint(m.address, m.join, m.initialCluster, m.owner.isCache)
	m.RunID, m.Backs, m.Found, m.Callers, m.last = fmt.Sprint(w.newID()), "", nil, nil, Decision{}
	switch {
	case m.NodeID == 0:
		m.State = Empty
	case m.State != Removed:
		m.State = Closed
	}
}

func (w *world) tick() {
	w.now++
	for _, m := range w.running() {
		w.drain(m)
	}
	all := w.running()
	w.random.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
	for _, m := range all {
		if seesOtherGroup := w.sayHello(m); !m.isJoinable() || m.Resumes && (seesOtherGroup || len(m.Members) == 1) {
			w.step(m)
		} else if m.Backs, m.last = "", (Decision{}); !m.IsNew {
			m.Callers = nil
		}
	}
	for _, m := range all {
		m.HasLeader = false
	}
	for _, m := range all {
		w.campaign(m)
	}
	for _, d := range w.deployments {
		if d.local != nil {
			d.local.step()
		}
	}
}

func (w *world) sayHello(m *machine) (seesOtherGroup bool) {
	for _, member := range m.Members {
		other := w.reach(m, member.Address)
		if m.State != Running || other == nil || other.isOpen && other.GroupID == m.GroupID {
			continue
		}
		if seesOtherGroup = seesOtherGroup || other.isOpen; !other.IsNew || !slices.Contains(other.neighbors, m.GroupID) {
			other.addCaller(m.address)
			other.IsClaimed = other.IsClaimed || other.IsNew
		}
	}
	return seesOtherGroup
}

func (w *world) survey(m *machine) *Situation {
	others := slices.DeleteFunc(slices.Clone(m.initialCluster), func(address string) bool { return address == m.address })
	s := &Situation{Self: m.Report, IsUnwritten: m.IsClaimed && m.writes == nil, Settings: Settings{
		Join: m.join, InitialCluster: others, IsListed: len(others) < len(m.initialCluster), AutoRepair: true,
		ReplacesLostVoters: m.owner.isCache, ExpectedVoters: m.owner.replacement().ExpectedVoters}}
	for asked := -1; asked < len(s.Answers); {
		asked = len(s.Answers)
		for _, contact := range s.Contacts() {
			if slices.ContainsFunc(s.Answers, func(a Answer) bool { return a.Contact == contact }) {
				continue
			}
			a := Answer{Contact: contact, Err: "timeout"}
			if other := w.reach(m, contact); other != nil {
				if a.Report, a.Err = other.Report, ""; m.ExpectsMembers() {
					other.addCaller(m.address)
				}
			}
			s.Answers = append(s.Answers, a)
		}
	}
	return s
}

func (w *world) step(m *machine) {
	s := w.survey(m)
	d := Decide(s)
	if m.lastFor += time.Second; d.Action != m.last.Action {
		m.lastFor = 0
	}
	m.last = d
	m.Backs = d.Backs
	m.Found = d.Found
	m.Pledge = d.Pledge
	if m.MayFound = MayFound(&m.Report); d.Action == Wait || m.lastFor < d.After || d.Action == Run && m.isOpen {
		return
	}
	w.log("  %s (%s, group %d): action %d: %s", m.address, m.State, m.GroupID, d.Action, d.Reason)
	if m.via = (volume{Report: Report{GroupID: m.GroupID, Members: m.Members}}); d.Via != "" {
		m.via = w.reach(m, d.Via).volume
	}
	w.checkAction(m, d)
	switch d.Action {
	case Run:
		if m.isOpen, m.State = true, Running; m.LogIndex == 0 {
			m.State = Empty
		}
	case Refuse, RefuseCopy:
		m.isUp = false
	case Found:
		m.KnownConfigs, m.IsNew, m.neighbors = d.Founders, true, d.Neighbors
		w.beginGroup(m)
	case Resume:
		m.Predecessors = append(slices.Clip(m.Predecessors), m.GroupID)
		m.Inherited = append(slices.Clip(m.Inherited), LogEnd{m.GroupID, m.LogTerm, m.LogIndex})
		w.beginGroup(m)
		w.start(m)
	case Join:
		m.GroupID, m.Members, m.NodeID, m.isOpen, m.hasJoined = m.via.GroupID, m.via.Members, w.newID(), true, false
		m.request, m.askedAt = Copying, w.now
	default:
		m.volume = volume{Report: Report{GroupID: m.via.GroupID, Members: m.via.Members}}
		w.start(m)
	}
}

func (w *world) beginGroup(m *machine) {
	m.State, m.isOpen, m.Backs, m.GroupID, m.NodeID, m.LogTerm, m.LogIndex = Running, true, "", w.newID(), w.newID(), 1, 1
	m.Members = []Member{{ID: m.NodeID, Address: m.address}}
	m.Pledge = Member{}
	w.owners[m.GroupID] = m.owner
}

func (w *world) campaign(m *machine) {
	if !m.isUp || m.State != Running || m.HasLeader || m.Pledge.ID != 0 {
		return
	}
	var peers []*machine
	votes, isVoter := 0, func(p *machine) bool { return !p.isSick && !memberWithID(m.Members, p.NodeID).IsLearner }
	for _, p := range w.running() {
		switch {
		case !p.isOpen || p.GroupID != m.GroupID || p.isCutOff != m.isCutOff || p.Pledge.ID != 0:
		case memberWithID(p.Former, m.NodeID).ID != 0 && m.exitsAt != 0:
			w.terminate(m)
			return
		case memberWithID(p.Former, m.NodeID).ID != 0:
			m.State = Removed
			w.start(m)
			return
		case memberWithID(m.Members, p.NodeID).ID != 0 && compareLogs(&p.Report, &m.Report) <= 0:
			if isVoter(p) {
				votes++
			}
			fallthrough
		case p.State == Empty:
			peers = append(peers, p)
		}
	}
	voters := slices.DeleteFunc(slices.Clone(m.Members), func(member Member) bool { return member.IsLearner })
	if isVoter(m) && m.request != Leave && votes > len(voters)/2 {
		w.lead(m, peers)
	}
}

func (m *machine) remove(old Member, isReplaced bool) {
	m.Members = slices.DeleteFunc(slices.Clone(m.Members), func(other Member) bool { return other.ID == old.ID })
	m.Former = append(slices.Clip(m.Former), Member{ID: old.ID, Address: old.Address, WasReplaced: isReplaced})
}

// lead changes the membership, takes a write, and replicates both.
func (w *world) lead(m *machine, peers []*machine) {
	t := w.terms[m.GroupID]
	if t.to < w.now-1 {
		t.from = w.now
	}
	w.terms[m.GroupID], m.Members = term{t.from, w.now}, slices.Clone(m.Members)
	for _, p := range peers {
		if i := slices.IndexFunc(m.Members, func(old Member) bool { return old.ID == p.NodeID }); i >= 0 {
			m.Members[i].Address = p.address
		}
	}
	for _, p := range peers {
		if memberWithID(m.Members, p.NodeID).ID == 0 {
			if old := memberAt(m.Members, p.address); old.ID != 0 {
				m.remove(old, true)
			}
			m.Members, m.IsNew = append(m.Members, Member{ID: p.NodeID, Address: p.address, IsLearner: true}), false
			w.lastEntry[p.NodeID] = w.now - 1
		}
		if w.machines[p.NodeID], w.lastContact[p.NodeID] = p, w.now; !slices.Contains(m.KnownConfigs, p.ConfigHash) {
			m.KnownConfigs = append(slices.Clip(m.KnownConfigs), p.ConfigHash)
		}
	}
	peers = slices.DeleteFunc(peers, func(p *machine) bool { return p.isSick || p.State == Empty && w.now < p.askedAt+m.owner.copyTicks })
	for _, p := range peers {
		if w.lastEntry[p.NodeID] = w.now; memberWithID(m.Members, p.NodeID).IsLearner {
			p.ask(Promote, w.now)
		}
	}
	w.changeVoters(m)
	if m.LogTerm, m.LogIndex = uint64(w.now), m.LogIndex+1; !m.IsClaimed {
		m.writes = &history{m.writes}
	}
	for _, p := range peers {
		if !p.hasJoined && w.isJoined(p, m) {
			p.hasJoined, p.joinedAt = true, w.now
		}
		p.State, p.HasLeader, p.IsServing, p.IsClaimed = Running, memberWithID(m.Members, p.NodeID).ID != 0, true, m.IsClaimed
		p.Members, p.Former, p.Predecessors, p.Inherited, p.KnownConfigs = m.Members, m.Former, m.Predecessors, m.Inherited, m.KnownConfigs
		p.LogTerm, p.LogIndex, p.writes, p.size = m.LogTerm, m.LogIndex, m.writes, m.size
	}
}
