package sm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// MemberCommand is the internal command that records the addresses of a member. " MEMBER id raft
// client name" sets two addresses and a display name, and " MEMBER id" removes them. Raft alone
// decides the membership: a node that is recorded here may not be a member yet, or any more.
const MemberCommand = " MEMBER"

// The meta row of members is membersFormat, the number of members, and for each the id and three
// length-prefixed byte strings. Numbers are varints.
const (
	membersName   = "members"
	membersFormat = 1

	membersMax    = 1000
	memberTextMax = 512 // bytes of an address or a name
	memberSizeMin = 4
)

// Member has the addresses of a node of the group.
type Member struct {
	NodeID        uint64
	RaftAddress   string // host:port for other members
	ClientAddress string // host:port for clients
	Name          string // display name; may be empty
}

// Members returns the members in the log, in the order of their ids. Any goroutine may call it, and
// must not change the slice.
func (m *Machine) Members() []Member {
	if list := m.members.Load(); list != nil {
		return *list
	}
	return nil
}

// SetsTimeAlone reports whether a node's batches may move log time any distance. No other clock
// could correct that of a group's only member.
func (m *Machine) SetsTimeAlone(node uint64) bool {
	list := m.Members()
	return len(list) == 1 && list[0].NodeID == node && m.Semantics() >= uint64(keyspace.SemanticsOfSingleNodeTime)
}

// setMembers replaces the Machine's members, and calls Options.OnMembersChanged.
func (m *Machine) setMembers(list []Member) {
	m.members.Store(&list)
	if m.o.OnMembersChanged != nil {
		m.o.OnMembersChanged(list)
	}
}

// member executes MemberCommand.
func (e *batchExecutor) member() resp.Value {
	args := e.args[1:]
	if len(args) != 1 && len(args) != 4 {
		return command.WrongArity(MemberCommand)
	}
	node, err := strconv.ParseUint(string(args[0]), 10, 64)
	if err != nil || node == 0 {
		return resp.Error("ERR invalid node id")
	}
	list := slices.Clone(e.machine.Members())
	at, known := slices.BinarySearchFunc(list, node, func(m Member, node uint64) int { return cmp.Compare(m.NodeID, node) })
	switch {
	case len(args) == 1 && known:
		list = slices.Delete(list, at, at+1)
	case len(args) == 1:
	case slices.ContainsFunc(args[1:], func(a []byte) bool { return len(a) > memberTextMax }):
		return resp.Error("ERR an address or name of a member is too long")
	case known:
		list[at] = Member{node, string(args[1]), string(args[2]), string(args[3])}
	case len(list) == membersMax:
		return resp.Error("ERR too many members")
	default:
		list = slices.Insert(list, at, Member{node, string(args[1]), string(args[2]), string(args[3])})
	}
	e.machine.batch.SetMeta(membersName, appendMembers(nil, list))
	e.machine.setMembers(list)
	if e.machine.isFormerLocal(node) {
		e.machine.state.forget(node)
	}
	return resp.OK()
}

// isFormerLocal reports whether a node is a local member whose addresses have been removed. It has
// no receipt, since each batch writes all receipts, and a group may see thousands of such nodes. So
// it must get no new incarnation either, or a delayed copy of its first batch would apply again.
func (m *Machine) isFormerLocal(node uint64) bool {
	return nodeid.IsLocal(node) && m.Semantics() >= uint64(keyspace.SemanticsOfLocalMembers) &&
		!slices.ContainsFunc(m.Members(), func(member Member) bool { return member.NodeID == node })
}

func appendMembers(dst []byte, list []Member) []byte {
	dst = append(dst, membersFormat)
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, m := range list {
		dst = binary.AppendUvarint(dst, m.NodeID)
		for _, s := range []string{m.RaftAddress, m.ClientAddress, m.Name} {
			dst = binary.AppendUvarint(dst, uint64(len(s)))
			dst = append(dst, s...)
		}
	}
	return dst
}

// decodeMembers is the reverse of appendMembers. A store without members has no row.
func decodeMembers(row []byte) ([]Member, error) {
	if row == nil {
		return nil, nil
	}
	d := decoder{b: row}
	if format := d.byte(); format != membersFormat {
		return nil, fmt.Errorf("sm: members of format %d, where %d is known: %w", format, membersFormat, ErrNewer)
	}
	var list []Member
	for n := d.count(memberSizeMin); n > 0; n-- {
		m := Member{NodeID: d.uvarint()}
		for _, s := range []*string{&m.RaftAddress, &m.ClientAddress, &m.Name} {
			*s = string(d.bytes())
		}
		list = append(list, m)
	}
	if d.malformed || d.remaining() > 0 {
		return nil, fmt.Errorf("sm: damaged row of members: % x", row)
	}
	return list, nil
}

// Seed returns the hash seed that determines the order of SCAN, which is the same on all members. A
// joining node needs it to create its store: see mvcc.Options.
func (m *Machine) Seed() (seed uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	h := m.currentStore.Load()
	if h == nil {
		return 0, false
	}
	return h.store.Seed(), true
}
