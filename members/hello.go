package members

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// helloFormat is the first word of an answer to RAFT HELLO, with the version of what follows.
const helloFormat = "redoubt-hello-1"

// States of a node that answers RAFT HELLO.
const (
	stateForming = "forming" // waits for the others of initial-cluster, and has no data
	stateMember  = "member"
	stateJoining = "joining" // belongs to a group, but is not a member yet
)

// Roles of the requesting node, as the answering node knows them.
const (
	roleUnknown = "unknown"
	roleVoter   = "voter"
	roleLearner = "learner"
	roleRemoved = "removed"
)

// Hello is the answer to RAFT HELLO. It also serves nodes that cannot learn anything through Raft,
// because they are about to join or have a new address.
type Hello struct {
	State         string
	Loading       bool   // startup is still in progress
	RequesterRole string // the requesting node's role, as this node knows it
	Run           string // the id of the process; "" from early versions
	Cluster       uint64
	Node          uint64
	Seed          uint64 // the seed of SCAN's order; valid only if the node has a state
	Applied       uint64 // the applied index
	Revision      uint64
	Leader        uint64           // 0: not known
	Estimate      int64            // of log time
	Live          bool             // Estimate continues from the log time of a running group
	Wall          int64            // the node's wall clock, in milliseconds
	Semantics     uint64           // the newest version that the node knows
	SemanticsUsed uint64           // the group's version, as far as the node has applied the log
	DiskMicros    int64            // microseconds that saving a batch took recently; 0 if unknown
	Hashes        []mvcc.Milestone // the newest, for compare
	Members       []Member
	Directives    [][2]string   // the shared directives
	Alarms        []alarm.Alarm // the node's own alarms
	// one more than the highest main revision that may be compacted without affecting the node's
	// change feed consumers; 0 means no limit
	FeedCompactionLimit uint64
	// the port for clients without TLS, if members use another one; 0: there is none, or the node's
	// version does not say
	PlainPort int
	Hostname  string // cluster-announce-hostname
	// a sample of the keys that the node's clients have read since its last answer to the
	// requesting member: see reads.go
	Reads string
}

// KnowsCluster reports whether another node can join based on this answer. A node that is still
// starting may have been given shared directives that are not in its log yet.
func (h *Hello) KnowsCluster() bool { return h.State == stateMember && !h.Loading }

// Member is a member of the group: its role by Raft, and its addresses by the log.
type Member struct {
	sm.Member
	Role replica.Role
}

// RoleName returns a role as commands show it.
func RoleName(role replica.Role) string {
	if role == replica.Learner {
		return roleLearner
	}
	return roleVoter
}

// introduction is sent by a node with RAFT HELLO.
type introduction struct {
	cluster, node uint64
	raft, client  string
	run           string // of this process
	member        uint64 // the member that is expected to answer; 0 for any
}

func (i introduction) args() []string {
	return []string{"RAFT", "HELLO", strconv.FormatUint(i.cluster, 10), strconv.FormatUint(i.node, 10), i.raft, i.client, i.run,
		strconv.FormatUint(i.member, 10)}
}

// parseIntroduction parses the arguments after RAFT HELLO. Early versions sent four.
func parseIntroduction(args [][]byte) (i introduction, errReply resp.Value) {
	var errs [2]error
	i.cluster, errs[0] = strconv.ParseUint(string(args[0]), 10, 63)
	i.node, errs[1] = strconv.ParseUint(string(args[1]), 10, 63)
	i.raft, i.client = string(args[2]), string(args[3])
	if len(args) > 4 {
		i.run = string(args[4])
	}
	if len(args) > 5 {
		i.member, _ = strconv.ParseUint(string(args[5]), 10, 64)
	}
	switch {
	case errors.Join(errs[:]...) != nil:
		return i, resp.Error("ERR value is not an integer or out of range")
	case !isWord(i.raft) || !isWord(i.client):
		return i, resp.Error("ERR syntax error")
	}
	return i, resp.None
}

// isWord reports whether text has no spaces, line breaks or other control characters.
func isWord(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) })
}

// Value returns the answer as it is sent: alternating names and values.
func (h *Hello) Value() resp.Value {
	text := resp.BulkString
	number := func(n uint64) resp.Value { return text(strconv.FormatUint(n, 10)) }
	boolean := func(is bool) resp.Value {
		if is {
			return number(1)
		}
		return number(0)
	}
	members := make([]resp.Value, len(h.Members))
	for i, m := range h.Members {
		members[i] = resp.Array(number(m.Node), text(RoleName(m.Role)), text(m.Raft), text(m.Client), text(m.Name))
	}
	var hashes, directives, alarms []resp.Value
	for _, m := range h.Hashes {
		hashes = append(hashes, number(m.Revision), number(m.Chain))
	}
	for _, d := range h.Directives {
		directives = append(directives, text(d[0]), text(d[1]))
	}
	for _, a := range h.Alarms {
		alarms = append(alarms, text(a.Name), text(a.Reason))
	}
	return resp.Array(
		text("format"), text(helloFormat),
		text("state"), text(h.State),
		text("loading"), boolean(h.Loading),
		text("you"), text(h.RequesterRole),
		text("run"), text(h.Run),
		text("cluster"), number(h.Cluster),
		text("node"), number(h.Node),
		text("seed"), number(h.Seed),
		text("applied"), number(h.Applied),
		text("revision"), number(h.Revision),
		text("leader"), number(h.Leader),
		text("estimate"), number(uint64(h.Estimate)),
		text("live"), boolean(h.Live),
		text("wall"), number(uint64(h.Wall)),
		text("disk"), number(uint64(h.DiskMicros)),
		text("semantics"), number(h.Semantics),
		text("semantics-used"), number(h.SemanticsUsed),
		text("hashes"), resp.Array(hashes...),
		text("members"), resp.Array(members...),
		text("directives"), resp.Array(directives...),
		text("alarms"), resp.Array(alarms...),
		text("plain"), number(uint64(h.PlainPort)),
		text("hostname"), text(h.Hostname),
		text("followed"), number(h.FeedCompactionLimit),
		text("reads"), text(h.Reads),
	)
}

var errNotRedoubt = errors.New("what answers there is not a redoubt of a version that can be joined")

// parseHello parses an answer. It skips unknown names, which come from later versions.
func parseHello(r client.Reply) (*Hello, error) {
	fields := map[string]client.Reply{}
	for i := 0; i+1 < len(r.List); i += 2 {
		fields[r.List[i].Text] = r.List[i+1]
	}
	if fields["format"].Text != helloFormat {
		return nil, errNotRedoubt
	}
	var bad error
	number := func(text string) uint64 {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			bad = errNotRedoubt
		}
		return n
	}
	field := func(name string) uint64 { return number(fields[name].Text) }
	h := &Hello{
		State: fields["state"].Text, Loading: fields["loading"].Text == "1", RequesterRole: fields["you"].Text, Run: fields["run"].Text,
		Cluster: field("cluster"), Node: field("node"), Seed: field("seed"),
		Applied: field("applied"), Revision: field("revision"), Leader: field("leader"), Estimate: int64(field("estimate")),
		Live: field("live") == 1, Wall: int64(field("wall")),
		DiskMicros: int64(field("disk")), Semantics: field("semantics"), SemanticsUsed: field("semantics-used"),
		Directives: pairs(fields["directives"]),
	}
	for _, p := range pairs(fields["hashes"]) {
		h.Hashes = append(h.Hashes, mvcc.Milestone{Revision: number(p[0]), Chain: number(p[1])})
	}
	for _, m := range fields["members"].List {
		if len(m.List) < 5 {
			return nil, errNotRedoubt
		}
		member := Member{Member: sm.Member{Node: number(m.List[0].Text), Raft: m.List[2].Text, Client: m.List[3].Text,
			Name: m.List[4].Text}, Role: replica.Voter}
		if m.List[1].Text == roleLearner {
			member.Role = replica.Learner
		}
		h.Members = append(h.Members, member)
	}
	// Early versions do not send the rest.
	for _, p := range pairs(fields["alarms"]) {
		h.Alarms = append(h.Alarms, alarm.Alarm{Name: p[0], Reason: p[1]})
	}
	if name := fields["hostname"].Text; isHost(name) {
		h.Hostname = name
	}
	h.PlainPort, _ = strconv.Atoi(fields["plain"].Text)
	h.FeedCompactionLimit, _ = strconv.ParseUint(fields["followed"].Text, 10, 64)
	h.Reads = fields["reads"].Text
	return h, bad
}

// pairs reads an array of alternating names and values.
func pairs(r client.Reply) (list [][2]string) {
	for i := 0; i+1 < len(r.List); i += 2 {
		list = append(list, [2]string{r.List[i].Text, r.List[i+1].Text})
	}
	return list
}

// AnswerHello returns the reply to RAFT HELLO. args are the arguments after these two words, with
// which a node that belongs to a group introduces itself.
func (g *Group) AnswerHello(args [][]byte) resp.Value {
	var requester uint64
	if len(args) >= 4 {
		i, errReply := parseIntroduction(args)
		switch {
		case !errReply.IsNone():
			return errReply
		case i.cluster == g.replica.Cluster():
			requester = i.node
			g.recordHello(i)
		case i.member != 0:
			g.handleForeignClaim(i.client)
		}
	}
	return g.hello(requester).Value()
}

// hello returns this node's answer to the node requester, which is 0 if that node did not identify
// itself.
func (g *Group) hello(requester uint64) *Hello {
	membership := g.replica.Membership()
	h := &Hello{
		State: stateMember, Loading: g.Loading(), RequesterRole: roleUnknown, Run: g.Run, Cluster: g.replica.Cluster(),
		Node:    g.replica.ID(),
		Applied: g.replica.Applied(), Estimate: g.Clock.Estimate(), Live: g.Clock.live.Load(), Wall: g.Clock.Wall().UnixMilli(),
		DiskMicros: g.replica.DiskTime().Microseconds(), Semantics: g.Semantics, SemanticsUsed: g.machine.Semantics(),
		Members: g.members(&membership), Alarms: g.LocalAlarms(), PlainPort: g.PlainPort(), FeedCompactionLimit: g.FeedCompactionLimit(),
		Hostname: g.Conf.String("cluster-announce-hostname"),
	}
	if l := g.replica.Leader(); l.Known {
		h.Leader = l.ID
	}
	if _, ok := membership.Role(h.Node); !ok {
		h.State = stateJoining
	}
	h.Seed, _ = g.machine.Seed()
	if role, ok := membership.Role(requester); ok {
		h.RequesterRole, h.Reads = RoleName(role), string(g.reads.unsent(requester))
	} else if slices.Contains(membership.Removed, requester) {
		h.RequesterRole = roleRemoved
	}
	defer g.machine.RUnlock()
	if g.machine.RLock() {
		space := g.machine.Space()
		h.Directives, h.Revision, h.Hashes = space.Config(), space.Store.Revision(), space.Store.Milestones(milestonesPerHello)
	}
	return h
}
