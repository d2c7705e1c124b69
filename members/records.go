package members

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
)

// A group keeps records about its members among its shared directives. So they reach other nodes
// with RAFT HELLO, and older releases ignore them.
const (
	sizeRecord    = "members/size"    // see lifecycle.Replacement
	formerRecord  = "members/former"  // JSON
	lossRecord    = "members/loss"    // JSON
	configsRecord = "members/configs" // results of configHash, with spaces between them

	recordedMax = 64 // former members, configurations and predecessors; older ones are forgotten
)

type groupRecords struct {
	size    int
	former  []lifecycle.Member // oldest first
	loss    dataLoss
	configs []string // oldest first
}

func (r groupRecords) addTo(report *lifecycle.Report) {
	report.Predecessors, report.Inherited, report.Former, report.KnownConfigs = r.loss.Predecessors, r.loss.Inherited, r.former, r.configs
}

// newest returns the end of a list that a record keeps.
func newest[T any](list []T) []T { return list[max(0, len(list)-recordedMax):] }

// dataLoss describes how a group began after a loss.
type dataLoss struct {
	GroupID      uint64             `json:"group"`             // a restored backup has the record too, but another ID
	Predecessors []uint64           `json:"predecessors"`      // oldest first
	Inherited    []lifecycle.LogEnd `json:"inherited"`         // likewise
	Tickets      []string           `json:"tickets,omitempty"` // likewise; results of hashTicket
	Reason       string             `json:"reason"`            // of the alarm
	WasShard     bool               `json:"shard"`             // and served its slots
}

func parseRecords(pairs [][2]string, groupID uint64) (r groupRecords) {
	for _, p := range pairs {
		switch p[0] {
		case sizeRecord:
			r.size, _ = strconv.Atoi(p[1])
		case configsRecord:
			r.configs = strings.Fields(p[1])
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
	return l.submit(ConfigRequest([][2]string{{name, string(value)}}))
}

// submit is SubmitAndWait, except that it does not delay Stop if the quorum is gone.
func (l *Lifecycle) submit(request [][]byte) error {
	result := make(chan error, 1)
	go func() { result <- l.g.SubmitAndWait(request...) }() // it returns after write-timeout at the latest
	select {
	case err := <-result:
		return err
	case <-l.g.ctx.Done():
		return l.g.ctx.Err()
	}
}

// configHash stands for the directives by which this node finds its group, and for its address. A
// node that names no other one has only its directory to tell it from a stranger.
func (l *Lifecycle) configHash() string {
	view := l.g.Conf.View()
	names := slices.Concat(addressList(view.String("join")), addressList(view.String("initial-cluster")))
	if slices.Sort(names); len(names) == 0 {
		names = []string{l.g.DataDir}
	}
	sum := sha256.Sum256(fmt.Appendln(nil, l.g.OwnAddresses.ClientAddress, names, view.Bool("resume-after-data-loss")))
	return hex.EncodeToString(sum[:8])
}

// recordConfigs makes the group recognize these results of configHash.
func (l *Lifecycle) recordConfigs(hashes []string) error {
	r, isOpen := l.records()
	list := r.configs
	for _, hash := range hashes {
		if hash != "" && isWord(hash) && !slices.Contains(list, hash) {
			list = append(list, hash)
		}
	}
	if !isOpen || len(list) == len(r.configs) {
		return nil
	}
	return l.record(configsRecord, []byte(strings.Join(newest(list), " ")))
}

// forgetForeignConfigs is called at startup.
func (l *Lifecycle) forgetForeignConfigs() error {
	records, _ := l.records()
	r := lifecycle.Report{Members: make([]lifecycle.Member, len(l.g.Members()))}
	if records.addTo(&r); !r.HasForeignConfigs() {
		return nil
	}
	l.isRestored = true
	return l.record(configsRecord, nil)
}

// recordRemoval comes before the removal, so a member that has applied the removal knows why.
func (l *Lifecycle) recordRemoval(node uint64, isReplaced bool) error {
	if nodeid.IsLocal(node) && !isReplaced {
		return l.recordLocalRemoval(node)
	}
	r, ok := l.records()
	var removed lifecycle.Member
	for _, m := range r.former {
		if m.ID == node && m.WasReplaced && !isReplaced { // the leader has come before the operator
			removed = m
		}
	}
	for _, m := range l.g.Members() {
		if m.NodeID == node {
			removed = lifecycle.Member{ID: node, Address: m.ClientAddress, Name: m.Name}
		}
	}
	switch {
	case removed.ID == 0 || nodeid.IsLocal(node) || !isReplaced && len(r.former) == 0 && !l.g.Conf.Bool("resume-after-data-loss"):
		return nil
	case !ok:
		return ErrNoQuorum
	}
	// An operator's removal also holds for the earlier disks of that address.
	former := slices.DeleteFunc(r.former, func(m lifecycle.Member) bool {
		return m.ID == node || !isReplaced && m.Address == removed.Address
	})
	removed.WasReplaced = isReplaced
	text, _ := json.Marshal(newest(append(former, removed)))
	return l.record(formerRecord, text)
}

// LookupRemovable is Group.Lookup, and also finds a former member that would join again.
func (l *Lifecycle) LookupRemovable(name string) (node uint64, ok bool) {
	node, ok = l.g.Lookup(name)
	if slices.ContainsFunc(l.g.AllMembers(), func(m Member) bool { return m.NodeID == node }) {
		return node, ok
	}
	r, _ := l.records()
	for _, m := range slices.Backward(r.former) {
		if m.WasReplaced && name != "" && (name == m.Address || name == m.Name) {
			return m.ID, true
		}
	}
	return node, ok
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
	return (g.Conf.Bool("auto-repair") || g.Conf.Int("replace-lost-voters") > 0) &&
		slices.ContainsFunc(former, func(m lifecycle.Member) bool { return m.ID == g.replica.ID() && m.WasReplaced })
}
