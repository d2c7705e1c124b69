package lifecycle

import (
	"slices"
	"time"
)

// State is what a node has.
type State string

// The states. Nodes exchange these words.
const (
	Empty    State = "empty"    // no data; it may have begun to join a group
	Damaged  State = "damaged"  // files that it cannot use
	Removed  State = "removed"  // the files of a member that its group has removed
	Closed   State = "closed"   // files that it has not opened yet
	Starting State = "starting" // a log whose end is unknown: it is being applied, or the release does not say
	Running  State = "running"  // a log, which it has applied as far as it knows it to be committed
)

// Member is a member of a group, as one node knows it.
type Member struct {
	ID          uint64 `json:"id"`
	Address     string `json:"address"`
	IsLearner   bool   `json:"learner,omitempty"`
	IsPromoting bool   `json:"promoting,omitempty"` // the log has its promotion, which may be committed
	WasReplaced bool   `json:"replaced,omitempty"`  // of a former member: the group has removed it, and no operator
	Name        string `json:"name,omitempty"`      // likewise; may be ""
}

// Report is what a node says about itself. Addresses are the advertised client addresses.
type Report struct {
	Address string   `json:"address"`
	RunID   string   `json:"run"`
	State   State    `json:"state"`
	GroupID uint64   `json:"group"` // 0 if it knows of none
	NodeID  uint64   `json:"node"`  // of an Empty node: not 0 if its Raft runs
	Members []Member `json:"members"`
	Resumes bool     `json:"resumes"` // resume-after-data-loss

	IsLocal   bool `json:"local,omitempty"`  // it is a local member, or wants to become one
	HasLocals bool `json:"locals,omitempty"` // its group has local members, which are not among Members

	IsInMemory bool `json:"in_memory,omitempty"` // durability memory; release 0.14.0 says it elsewhere in RAFT HELLO

	ClusterID uint64 `json:"cluster,omitempty"` // 0 without shards

	ConfigHash string `json:"-"` // see identity.go
	ScanSeed   uint64 `json:"-"` // of its group, which a recovery or a restore keeps; 0 if it is not known

	// The end of its log, and the last term of which a power loss may have taken entries.
	LogTerm  uint64 `json:"log_term"`
	LogIndex uint64 `json:"log_index"`
	LostTerm uint64 `json:"lost_term"`
	LedTerm  uint64 `json:"led_term,omitempty"` // the last term that it has led, if it has all its entries

	UncommittedEntries uint64 `json:"uncommitted,omitempty"` // at the end of its log, as far as it knows

	// Not 0 while it lacks the entries that it had in memory: the last one that has changed the
	// users, settings or members that it has saved.
	SavedIndex uint64 `json:"saved_index,omitempty"`

	// See majority.go. Release 0.14.0 has none of these, and wins no election by its LedTerm.
	KnowsPledges bool        `json:"knows_pledges,omitempty"`
	Pledge       Member      `json:"pledge,omitzero"` // the survivor that it follows; its ID is 0 if there is none
	Voters       VoterRecord `json:"voters,omitzero"`

	HasStaleKeys bool `json:"stale_keys,omitempty"` // its group has yet to drop keys after a power loss

	// The directives about eviction that were edited for its startup, and that its log lacks.
	EvictionEdits map[string]string `json:"eviction_edits,omitempty"`

	IsNew     bool `json:"new"`       // this process has founded a group, and is its only member
	IsClaimed bool `json:"claimed"`   // its group has the alarm FOREIGN
	MayFound  bool `json:"may_found"` // it knows of all nodes that could have data

	Callers []string `json:"callers"` // nodes of a group that have looked for a member here
	Found   []string `json:"found"`   // see Decision
	Backs   string   `json:"backs"`   // likewise

	// These come from the rest of the answer to RAFT HELLO.
	HasLeader    bool     `json:"-"`
	IsServing    bool     `json:"-"` // it is a member, and has completed its startup
	Predecessors []uint64 `json:"-"` // the groups from which its group has resumed
	Inherited    []LogEnd `json:"-"` // of those, unless release 0.7.0 has resumed
	KnownConfigs []string `json:"-"` // the ConfigHash of its group's recent members
	Former       []Member `json:"-"` // the last members that its group has removed
}

func (r *Report) hasData() bool { return r.State == Running || r.State == Starting }

// IsKeyless reports whether what the node has saved is newer than its log. It has no keys.
func (r *Report) IsKeyless() bool { return r.SavedIndex > r.LogIndex }

func (r *Report) hasKeysInMemory() bool { return r.IsInMemory && !r.IsKeyless() }

// LacksData reports whether the node is known to have no data that it could use.
func (r *Report) LacksData() bool {
	return r.State == Empty || r.State == Damaged || r.State == Removed
}

func (r *Report) isJoinable() bool { return r.HasLeader && r.IsServing && !r.IsClaimed }

// DataLoadingError is the reply of a node that is opening its files, and so has no report yet.
const DataLoadingError = "LOADING Redoubt is loading its data"

// Answer is the result of a request to one address.
type Answer struct {
	Report           // its State is "" if there was none
	Contact   string // the address that was asked
	Err       string // why there is no report
	IsRefusal bool   // asking again cannot help, as with a wrong password

	LoadingFor time.Duration // since the node has first answered DataLoadingError in this outage

	// Only a local member needs these.
	IsLeader     bool
	AdmitsLocals bool     // all members of its group know local members
	LacksKey     bool     // it leads this node's group, and lacks the key that this node requires
	Locals       []uint64 // the IDs of its group's local members

	// Only a damaged node needs these.
	IsQueued  bool     // the node is damaged too, and only waits for other repairs
	Reachable []uint64 // the members that have answered it a moment ago
	Corrupt   []uint64 // those of them with the alarm CORRUPT
}

// Settings are a node's directives. The lists lack addresses that are certainly its own.
type Settings struct {
	Join, InitialCluster []string
	IsListed             bool // initial-cluster has an address that is certainly this node's
	IsUnlisted           bool // it has none that may be

	AutoRepair, ReplacesLostVoters, ResumesAfterPowerLoss bool

	ExpectedVoters  int // 0 if the operator has not declared it
	ElectionTimeout time.Duration
}

// Situation is all that a decision depends on.
type Situation struct {
	Self Report // as the others have been able to read it since before Answers were requested
	Settings
	Answers []Answer

	LeaderlessFor time.Duration // since a running node has had or seen a leader of its group, or has started

	IsDuplicate bool // a member with a leader has seen another process use this node's ID
	IsUnused    bool // it was claimed before it had any data, or served any client
	IsUnwritten bool // it is claimed, and has never had a key
	IsAhead     bool // its closed files have committed entries that its leader lacked

	// Of a local member.
	JoinError  string // why its last RAFT ADD has failed, or ""
	JoinStatus JoinStatus

	// Of a damaged node.
	IsManualRepair bool
	FileGroupID    uint64 // according to the file MEMBERS; either this or Self.GroupID may be wrong
	RecentRepair   string // why it is too early for another automatic repair, or ""
}

// Contacts returns the addresses to ask. Answers may name further ones.
func (s *Situation) Contacts() []string {
	if s.Self.IsLocal && s.Self.HasLeader { // it only waits for an edited join to answer
		return s.configured()
	}
	list := slices.Concat(s.Join, []string{s.oldAddress()})
	if s.Self.State != Closed || s.Self.IsLocal || s.otherGroupInJoin() != nil { // a silent member must not delay a restart
		list = slices.Concat(list, s.InitialCluster, addressesOf(s.Self.Members), s.callers(), []string{s.Self.Pledge.Address})
		for _, a := range s.Answers {
			if a.hasData() && (s.isOwnGroup(a.GroupID) || s.Self.IsLocal) {
				list = append(list, addressesOf(a.Members)...)
			}
		}
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(address string) bool { return address == "" || address == s.Self.Address })
}

// callers returns the nodes that have looked for a member here, or at a node without data.
func (s *Situation) callers() []string {
	if s.Self.IsLocal || s.Self.State != Empty && !s.Self.Resumes && !s.Self.IsClaimed {
		return nil
	}
	list := slices.Clone(s.Self.Callers)
	for _, a := range s.Answers {
		if !a.hasData() {
			list = append(list, a.Callers...)
		}
	}
	return list
}

// oldAddress returns the address at which the group knows this node, if it has another one now.
func (s *Situation) oldAddress() string {
	if m := memberWithID(s.Self.Members, s.Self.NodeID); m.Address != s.Self.Address {
		return m.Address
	}
	return ""
}

// find returns the first report of another node that matches, or nil.
func (s *Situation) find(matches func(*Answer) bool) *Answer {
	for i := range s.Answers {
		if a := &s.Answers[i]; a.State != "" && a.RunID != s.Self.RunID && matches(a) {
			return a
		}
	}
	return nil
}

// at returns the report of the node at an address, which may be this one, or nil.
func (s *Situation) at(address string) *Report {
	if address == s.Self.Address {
		return &s.Self
	}
	for i := range s.Answers {
		switch a := &s.Answers[i]; {
		case a.State == "" || a.Contact != address:
		case a.RunID == s.Self.RunID:
			return &s.Self
		default:
			return &a.Report
		}
	}
	return nil
}

// reports returns this node's report, and those of the others.
func (s *Situation) reports() []*Report {
	list := []*Report{&s.Self}
	for i := range s.Answers {
		if a := &s.Answers[i]; a.State != "" && a.RunID != s.Self.RunID {
			list = append(list, &a.Report)
		}
	}
	return list
}

func addressesOf(members []Member) (list []string) {
	for _, m := range members {
		list = append(list, m.Address)
	}
	return list
}

// memberWithID returns the zero value if there is no such member. So does memberAt.
func memberWithID(members []Member, id uint64) Member {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return members[i]
	}
	return Member{}
}

func memberAt(members []Member, address string) Member {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.Address == address }); i >= 0 {
		return members[i]
	}
	return Member{}
}

// ExpectsMembers reports whether the node gives its address to those that it asks, and so becomes
// one of their Callers. A node that may be a copy, or was removed, must not make them wait for it.
func (r *Report) ExpectsMembers() bool {
	return (r.Resumes || r.hasData()) && r.State != Closed && r.State != Removed && !r.IsLocal &&
		memberAt(r.Members, r.Address).ID != 0
}
