package members

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
)

// A group with resume-after-data-loss or replace-lost-voters keeps records about its members among
// its shared directives. So they reach other nodes with RAFT HELLO, and older releases ignore them.
const (
	sizeRecord   = "members/size"   // see lifecycle.Replace
	formerRecord = "members/former" // JSON
	lossRecord   = "members/loss"   // JSON

	recordedMax = 64 // former members, and predecessors; older ones are forgotten
)

type groupRecords struct {
	size   int
	former []lifecycle.Member // oldest first
	loss   dataLoss
}

// dataLoss describes how a group began after a loss.
type dataLoss struct {
	GroupID      uint64   `json:"group"`        // a restored backup has the record too, but another ID
	Predecessors []uint64 `json:"predecessors"` // oldest first
	Reason       string   `json:"reason"`       // of the alarm
	WasShard     bool     `json:"shard"`        // and served its slots
}

func parseRecords(pairs [][2]string, groupID uint64) (r groupRecords) {
	for _, p := range pairs {
		switch p[0] {
		case sizeRecord:
			r.size, _ = strconv.Atoi(p[1])
		case formerRecord:
			if json.Unmarshal([]byte(p[1]), &r.former) != nil {
				r.former = nil
			}
		case lossRecord:
			if json.Unmarshal([]byte(p[1]), &r.loss) != nil || r.loss.GroupID != groupID {
				r.loss = dataLoss{}
			}
		}
	}
	return r
}

// records returns false while a snapshot replaces the state.
func (l *Lifecycle) records() (groupRecords, bool) {
	m := l.g.machine
	defer m.RUnlock()
	if !m.RLock() {
		return groupRecords{}, false
	}
	return parseRecords(m.Space().Config(), l.g.replica.Cluster()), true
}

func (l *Lifecycle) record(name string, value []byte) error {
	return l.g.SubmitAndWait(ConfigRequest([][2]string{{name, string(value)}})...)
}

// recordRemoval comes before the removal, so a member that has applied the removal knows why.
func (l *Lifecycle) recordRemoval(node uint64, isReplaced bool) error {
	members := l.g.Members()
	i := slices.IndexFunc(members, func(m Member) bool { return m.NodeID == node })
	r, ok := l.records()
	switch {
	case i < 0 || !isReplaced && len(r.former) == 0 && !l.g.Conf.Bool("resume-after-data-loss"):
		return nil
	case !ok:
		return ErrNoQuorum
	}
	address := members[i].ClientAddress
	former := slices.DeleteFunc(r.former, func(m lifecycle.Member) bool { return m.Address == address })
	former = append(former, lifecycle.Member{ID: node, Address: address, WasReplaced: isReplaced})
	text, _ := json.Marshal(former[max(0, len(former)-recordedMax):])
	return l.record(formerRecord, text)
}

// MayRejoin reports whether this node, which was removed, would join again after a restart.
func (l *Lifecycle) MayRejoin() bool {
	g := l.g
	own, _ := l.records()
	former := own.former
	g.mu.Lock()
	for _, h := range g.peerStatus {
		former = append(former, parseRecords(h.SharedDirectives, h.GroupID).former...)
	}
	g.mu.Unlock()
	s := l.settings()
	return s.AutoRepair && s.ReplacesLostVoters &&
		slices.ContainsFunc(former, func(m lifecycle.Member) bool { return m.ID == g.replica.ID() && m.WasReplaced })
}
