package raftmsg

import (
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/internal/nodeid"
)

// ChangeKind says what a Change does. The numbers are part of the formats.
type ChangeKind uint8

// The kinds of changes.
const (
	AddVoter   ChangeKind = 0 // also promotes a learner
	Remove     ChangeKind = 1
	AddLearner ChangeKind = 2
)

// Change is a change of the membership.
type Change struct {
	BaseIndex uint64 // the Membership.ChangeIndex that the proposer saw
	Kind      ChangeKind
	Node      uint64
	Initial   bool // the first entry of a group, which adds its first voter
}

// Encode returns the body of an entry: 1 base index, 2 kind, 3 node, 4 its name, 5 initial.
func (c Change) Encode() []byte {
	b := appendNumber(appendNumber(appendNumber(nil, 1, c.BaseIndex), 2, uint64(c.Kind)), 3, c.Node)
	var name []byte
	if c.Kind != Remove {
		name = nodeName(c.Node)
	}
	return appendBool(appendBytes(b, 4, name), 5, c.Initial)
}

// DecodeChange is the inverse of Change.Encode.
func DecodeChange(b []byte) (c Change, err error) {
	r := fieldReader{rest: b}
	for r.next() {
		switch r.number {
		case 1:
			c.BaseIndex = r.value
		case 2:
			c.Kind, r.malformed = ChangeKind(r.value), r.value > uint64(AddLearner)
		case 3:
			c.Node = r.value
		case 5:
			c.Initial = r.value != 0
		}
	}
	if !ValidNode(c.Node) {
		return Change{}, ErrMalformed
	}
	return c, r.err()
}

// ValidNode reports whether a number can be a node's ID. The Raft library reserves 0 and the
// highest numbers.
func ValidNode(node uint64) bool { return node != 0 && node < 1<<63 }

// nodeName returns a node's ID in the form of a UUID. Releases before 0.5.0 need it next to the ID.
//
//	node 258 is 00000000-0000-0000-0000-000000000102
func nodeName(node uint64) []byte {
	return fmt.Appendf(nil, "00000000-0000-0000-%04x-%012x", node>>48, node&(1<<48-1))
}

// Membership is the result of the changes in a log. Its slices are sorted, and never changed.
//
// Local members are among the Learners. They are not added to Removed, since a group may see
// thousands of them, and a node that has never voted cannot harm Raft by returning.
type Membership struct {
	ChangeIndex               uint64 // of the last accepted change
	Voters, Learners, Removed []uint64
}

// IsVoter reports whether a node is a voter.
func (m *Membership) IsVoter(node uint64) bool { return slices.Contains(m.Voters, node) }

// IsMember reports whether a node is a voter or a learner.
func (m *Membership) IsMember(node uint64) bool {
	return m.IsVoter(node) || slices.Contains(m.Learners, node)
}

// IsSoleVoter reports whether a node is a quorum by itself.
func (m *Membership) IsSoleVoter(node uint64) bool { return len(m.Voters) == 1 && m.Voters[0] == node }

// Apply decides the committed change at index, and makes it if it is accepted. Members of all
// versions must decide alike. Rejected changes are common, since proposers retry.
func (m *Membership) Apply(c Change, index uint64) (accepted bool) {
	switch {
	case !c.Initial && c.BaseIndex != m.ChangeIndex:
		return false
	case c.Kind == Remove:
		if m.IsSoleVoter(c.Node) {
			return false
		}
		m.Voters = without(m.Voters, c.Node)
		m.Learners = without(m.Learners, c.Node)
		if !nodeid.IsLocal(c.Node) {
			m.Removed = with(m.Removed, c.Node)
		}
	case c.Kind == AddVoter && nodeid.IsLocal(c.Node):
		return false
	case slices.Contains(m.Removed, c.Node), m.IsVoter(c.Node), c.Kind == AddLearner && m.IsMember(c.Node):
		return false
	case c.Kind == AddVoter:
		m.Voters, m.Learners = with(m.Voters, c.Node), without(m.Learners, c.Node)
	default:
		m.Learners = with(m.Learners, c.Node)
	}
	m.ChangeIndex = index
	return true
}

// with returns a sorted copy of a set that also has node.
func with(set []uint64, node uint64) []uint64 {
	set = append(without(set, node), node)
	slices.Sort(set)
	return set
}

// without returns a copy of a set that lacks node, or nil if nothing is left.
func without(set []uint64, node uint64) (rest []uint64) {
	for _, other := range set {
		if other != node {
			rest = append(rest, other)
		}
	}
	return rest
}

// encode returns 1 the change index, then maps from node IDs: 2 voters, 3 removed, 4 learners.
func (m *Membership) encode() []byte {
	b := appendNumber(nil, 1, m.ChangeIndex)
	for _, node := range m.Voters {
		b = appendBytes(b, 2, namedNode(node))
	}
	for _, node := range m.Removed {
		b = appendBytes(b, 3, appendBool(appendNumber(nil, 1, node), 2, true))
	}
	for _, node := range m.Learners {
		b = appendBytes(b, 4, namedNode(node))
	}
	return b
}

// namedNode returns an element of a map from IDs to names.
func namedNode(node uint64) []byte { return appendBytes(appendNumber(nil, 1, node), 2, nodeName(node)) }

func decodeMembership(b []byte) (m Membership, err error) {
	sets := [...]*[]uint64{2: &m.Voters, 3: &m.Removed, 4: &m.Learners}
	r := fieldReader{rest: b}
	for r.next() {
		switch r.number {
		case 1:
			m.ChangeIndex = r.value
		case 2, 3, 4:
			node, err := decodeMapKey(r.bytes)
			r.check(err)
			*sets[r.number] = append(*sets[r.number], node)
		}
	}
	for _, set := range sets[2:] {
		slices.Sort(*set)
	}
	all := slices.Concat(m.Voters, m.Learners, m.Removed)
	slices.Sort(all)
	if count := len(all); len(slices.Compact(all)) < count {
		return Membership{}, ErrMalformed
	}
	return m, r.err()
}

func decodeMapKey(b []byte) (node uint64, err error) {
	r := fieldReader{rest: b}
	for r.next() {
		if r.number == 1 {
			node = r.value
		}
	}
	if !ValidNode(node) {
		return 0, ErrMalformed
	}
	return node, r.err()
}

// EncodeBootstrap returns the record of how a node first started: 1 the initial members, 2 whether
// it joined a group, 3 the kind of machine. Only releases before 0.5.0 read its fields.
func EncodeBootstrap(node uint64, joined bool) (b []byte) {
	if !joined {
		b = appendBytes(b, 1, namedNode(node))
	}
	return appendNumber(appendBool(b, 2, joined), 3, machineKind)
}
