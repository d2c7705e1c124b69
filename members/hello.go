package members

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/replica/groupkey"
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
	roleLocal   = "local"
	roleRemoved = "removed"

	roleDuplicate = "duplicate" // another process is the member with that ID
)

// HelloReply is the answer to RAFT HELLO. It also serves nodes that cannot learn anything through
// Raft, because they are about to join or have a new address.
type HelloReply struct {
	State              string
	Loading            bool   // startup is still in progress
	Stopping           bool   // the node has been told to stop
	RequesterRole      string // the requesting node's role, as this node knows it
	RunID              string // the id of the process; "" from early versions
	GroupID            uint64
	NodeID             uint64
	ScanSeed           uint64 // the seed of SCAN's order; valid only if the node has a state
	AppliedIndex       uint64 // the applied index
	Revision           uint64
	LeaderID           uint64              // 0: not known
	LogTimeMillis      int64               // of log time
	ContinuesGroupTime bool                // LogTimeMillis continues from the log time of a running group
	WallClockMillis    int64               // the node's wall clock, in milliseconds
	NewestSemantics    uint64              // the newest version that the node knows
	GroupSemantics     uint64              // the group's version, as far as the node has applied the log
	DiskSaveMicros     int64               // microseconds that saving a batch took recently; 0 if unknown
	SnapshotSpaceBytes int64               // free disk space and the state's size; 0 if unknown
	RevisionHashes     []mvcc.RevisionHash // the newest, for compare
	Members            []Member            // see Group.Members
	Locals             []LocalStatus       // not for voters and learners, which ask the local members themselves
	SharedDirectives   [][2]string         // the shared directives
	Alarms             []alarm.Alarm       // the node's own alarms
	// one more than the highest main revision that may be compacted without affecting the node's
	// change feed consumers; 0 means no limit
	FeedCompactionLimit uint64
	// the port for clients without TLS, if members use another one; 0: there is none, or the node's
	// version does not say
	PlainPort       int
	SentinelPort    int    // 0 if there is none
	ReplicaPriority int64  // replica-priority
	IsUnannounced   bool   // replica-announced no
	Hostname        string // cluster-announce-hostname
	// a sample of the keys that the node's clients have read since its last answer to the
	// requesting member: see reads.go
	SampledReadKeys   string
	BackupPolicy      string      // see Options.BackupPolicy
	UniformDirectives [][2]string // see Settings.Uniform
	ConfigHash        string      // see Lifecycle.configHash
	ManagesVoters     bool        // it has replace-lost-voters
	Report            string      // an encoded lifecycle.Report, if the request has asked for one
	Key               KeyStatus
	CertificateKeys   []string // see Group.CertificateKeys
}

// KnowsCluster reports whether another node can join based on this answer. A node that is still
// starting may have been given shared directives that are not in its log yet.
func (h *HelloReply) KnowsCluster() bool { return h.State == stateMember && !h.Loading }

// Member is a member of the group: its role by Raft, and its addresses by the log.
type Member struct {
	sm.Member
	Role replica.Role
}

// RoleName returns a role as commands show it.
func RoleName(role replica.Role) string {
	switch role {
	case replica.Learner:
		return roleLearner
	case replica.Local:
		return roleLocal
	}
	return roleVoter
}

// helloRequest is sent by a node with RAFT HELLO.
type helloRequest struct {
	groupID, nodeID            uint64
	raftAddress, clientAddress string
	runID                      string            // of this process
	expectedMemberID           uint64            // the member that is expected to answer; 0 for any
	request                    lifecycle.Request // to the leader
	sourceAddress              string            // of the connection, if the sender listens there; or ""
	boundHosts                 []string          // of the sender; not sent
}

// involvesLocal reports whether the request is from or for a local member. Such a request claims no
// address for its group, and no node waits for its sender.
func (r helloRequest) involvesLocal() bool {
	return nodeid.IsLocal(r.nodeID) || nodeid.IsLocal(r.expectedMemberID)
}

func (r helloRequest) send(c *client.Conn) (client.Reply, error) {
	r.sourceAddress = listeningSource(r.boundHosts, c.LocalAddr())
	return c.Do(dialMax, r.args()...)
}

func (r helloRequest) args() []string {
	return []string{"RAFT", "HELLO", strconv.FormatUint(r.groupID, 10), strconv.FormatUint(r.nodeID, 10), r.raftAddress, r.clientAddress,
		r.runID,
		strconv.FormatUint(r.expectedMemberID, 10), string(r.request), r.sourceAddress}
}

// parseIntroduction parses the arguments after RAFT HELLO. Early versions sent four.
func parseIntroduction(args [][]byte) (i helloRequest, errReply resp.Value) {
	var errs [2]error
	i.groupID, errs[0] = strconv.ParseUint(string(args[0]), 10, 63)
	i.nodeID, errs[1] = strconv.ParseUint(string(args[1]), 10, 63)
	i.raftAddress, i.clientAddress = string(args[2]), string(args[3])
	if len(args) > 4 {
		i.runID = string(args[4])
	}
	if len(args) > 5 {
		i.expectedMemberID, _ = strconv.ParseUint(string(args[5]), 10, 64)
	}
	if len(args) > 6 {
		i.request = lifecycle.Request(args[6])
	}
	if len(args) > 7 {
		i.sourceAddress = string(args[7])
	}
	switch {
	case errors.Join(errs[:]...) != nil:
		return i, resp.Error("ERR value is not an integer or out of range")
	case !isWord(i.raftAddress) || !isWord(i.clientAddress):
		return i, resp.Error("ERR syntax error")
	}
	return i, resp.None
}

// isWord reports whether text has no spaces, line breaks or other control characters.
func isWord(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) })
}

// Value returns the answer as it is sent: alternating names and values.
func (h *HelloReply) Value() resp.Value {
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
		members[i] = resp.Array(number(m.NodeID), text(RoleName(m.Role)), text(m.RaftAddress), text(m.ClientAddress), text(m.Name))
	}
	var hashes, directives, uniform, alarms, locals []resp.Value
	for _, l := range h.Locals {
		locals = append(locals, resp.Array(number(l.NodeID), number(l.AppliedIndex), number(l.AgeMillis), number(l.FeedCompactionLimit)))
	}
	for _, m := range h.RevisionHashes {
		hashes = append(hashes, number(m.Revision), number(m.ChainHash))
	}
	for _, d := range h.SharedDirectives {
		directives = append(directives, text(d[0]), text(d[1]))
	}
	for _, d := range h.UniformDirectives {
		uniform = append(uniform, text(d[0]), text(d[1]))
	}
	for _, a := range h.Alarms {
		alarms = append(alarms, text(a.Name), text(a.Reason))
	}
	return resp.Array(
		text("format"), text(helloFormat),
		text("state"), text(h.State),
		text("loading"), boolean(h.Loading),
		text("you"), text(h.RequesterRole),
		text("run"), text(h.RunID),
		text("cluster"), number(h.GroupID),
		text("node"), number(h.NodeID),
		text("seed"), number(h.ScanSeed),
		text("applied"), number(h.AppliedIndex),
		text("revision"), number(h.Revision),
		text("leader"), number(h.LeaderID),
		text("estimate"), number(uint64(h.LogTimeMillis)),
		text("live"), boolean(h.ContinuesGroupTime),
		text("wall"), number(uint64(h.WallClockMillis)),
		text("disk"), number(uint64(h.DiskSaveMicros)),
		text("semantics"), number(h.NewestSemantics),
		text("semantics-used"), number(h.GroupSemantics),
		text("hashes"), resp.Array(hashes...),
		text("members"), resp.Array(members...),
		text("directives"), resp.Array(directives...),
		text("alarms"), resp.Array(alarms...),
		text("plain"), number(uint64(h.PlainPort)),
		text("sentinel"), number(uint64(h.SentinelPort)),
		text("priority"), number(uint64(h.ReplicaPriority)),
		text("unannounced"), boolean(h.IsUnannounced),
		text("stopping"), boolean(h.Stopping),
		text("hostname"), text(h.Hostname),
		text("space"), number(uint64(h.SnapshotSpaceBytes)),
		text("followed"), number(h.FeedCompactionLimit),
		text("reads"), text(h.SampledReadKeys),
		text("backup"), text(h.BackupPolicy),
		text("uniform"), resp.Array(uniform...),
		text("config"), text(h.ConfigHash),
		text("manages"), boolean(h.ManagesVoters),
		text(reportWord), text(h.Report),
		text("locals"), resp.Array(locals...),
		text("key-state"), text(string(h.Key.State)),
		text("key-fingerprint"), text(h.Key.Fingerprint),
		text("key-recipient"), text(h.Key.Recipient),
		text("key-offer"), text(h.Key.SealedOffer),
		text("certificate-keys"), text(strings.Join(h.CertificateKeys, " ")),
	)
}

var errNotRedoubt = errors.New("what answers there is not a redoubt of a version that can be joined")

// parseHello parses an answer. It skips unknown names, which come from later versions.
func parseHello(r client.Reply) (*HelloReply, error) {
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
	h := &HelloReply{
		State: fields["state"].Text, Loading: fields["loading"].Text == "1", RequesterRole: fields["you"].Text, RunID: fields["run"].Text,
		GroupID: field("cluster"), NodeID: field("node"), ScanSeed: field("seed"),
		AppliedIndex: field("applied"), Revision: field("revision"), LeaderID: field("leader"), LogTimeMillis: int64(field("estimate")),
		ContinuesGroupTime: field("live") == 1, WallClockMillis: int64(field("wall")),
		DiskSaveMicros: int64(field("disk")), NewestSemantics: field("semantics"), GroupSemantics: field("semantics-used"),
		SharedDirectives: pairs(fields["directives"]), UniformDirectives: pairs(fields["uniform"]),
	}
	for _, p := range pairs(fields["hashes"]) {
		h.RevisionHashes = append(h.RevisionHashes, mvcc.RevisionHash{Revision: number(p[0]), ChainHash: number(p[1])})
	}
	for _, m := range fields["members"].List {
		if len(m.List) < 5 {
			return nil, errNotRedoubt
		}
		member := Member{Member: sm.Member{NodeID: number(m.List[0].Text), RaftAddress: m.List[2].Text, ClientAddress: m.List[3].Text,
			Name: m.List[4].Text}, Role: replica.Voter}
		switch m.List[1].Text {
		case roleLearner:
			member.Role = replica.Learner
		case roleLocal:
			member.Role = replica.Local
		}
		h.Members = append(h.Members, member)
	}
	// Early versions do not send the rest.
	for _, l := range fields["locals"].List {
		if len(l.List) < 4 {
			return nil, errNotRedoubt
		}
		at := func(i int) uint64 { return number(l.List[i].Text) }
		h.Locals = append(h.Locals, LocalStatus{at(0), at(1), at(2), at(3)})
	}
	for _, p := range pairs(fields["alarms"]) {
		h.Alarms = append(h.Alarms, alarm.Alarm{Name: p[0], Reason: p[1]})
	}
	if name := fields["hostname"].Text; isHost(name) {
		h.Hostname = name
	}
	h.PlainPort, _ = strconv.Atoi(fields["plain"].Text)
	h.SentinelPort, _ = strconv.Atoi(fields["sentinel"].Text)
	h.ReplicaPriority, _ = strconv.ParseInt(cmp.Or(fields["priority"].Text, "100"), 10, 64)
	h.IsUnannounced = fields["unannounced"].Text == "1"
	h.Stopping = fields["stopping"].Text == "1"
	h.ManagesVoters = fields["manages"].Text == "1"
	h.SnapshotSpaceBytes, _ = strconv.ParseInt(fields["space"].Text, 10, 64)
	h.FeedCompactionLimit, _ = strconv.ParseUint(fields["followed"].Text, 10, 64)
	h.SampledReadKeys, h.BackupPolicy = fields["reads"].Text, fields["backup"].Text
	h.ConfigHash, h.Report = fields["config"].Text, fields[reportWord].Text
	h.Key = KeyStatus{State: groupkey.State(fields["key-state"].Text), Fingerprint: fields["key-fingerprint"].Text,
		Recipient: fields["key-recipient"].Text, SealedOffer: fields["key-offer"].Text}
	if keys := fields["certificate-keys"].Text; keys != "" {
		h.CertificateKeys = strings.Fields(keys)
	}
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
// which a node that belongs to a group introduces itself. from is the connection's remote address.
func (g *Group) AnswerHello(args [][]byte, from string) resp.Value {
	var requester uint64
	l, isDuplicate := g.Lifecycle, false
	if len(args) >= 4 {
		i, errReply := parseIntroduction(args)
		switch {
		case !errReply.IsNone():
			return errReply
		case i.groupID == g.replica.Cluster():
			requester, isDuplicate = i.nodeID, l.identities.isDuplicate(i)
			if !isDuplicate && l.identities.admits(i.nodeID, i.runID, i.clientAddress, i.raftAddress) {
				i.noteSource(&g.Dialer, from)
				g.recordHello(i)
			}
		case i.expectedMemberID != 0 && !i.involvesLocal() && !slices.Contains(g.JoinPlan.neighborGroups, i.groupID):
			g.handleForeignClaim(i.clientAddress)
		}
	}
	h := g.hello(requester)
	if isDuplicate {
		h.RequesterRole = roleDuplicate
	}
	h.Report = l.answerSurvey(args, l.authenticatesCallers())
	return h.Value()
}

// hello returns this node's answer to the node requester, which is 0 if that node did not identify
// itself.
func (g *Group) hello(requester uint64) *HelloReply {
	membership := g.replica.Membership()
	sentinelPort := int(g.Conf.Int("sentinel-port"))
	if sentinelPort != 0 {
		sentinelPort = cmp.Or(int(g.Conf.Int("sentinel-announce-port")), sentinelPort)
	}
	h := &HelloReply{
		State: stateMember, Loading: g.State.IsStarting(), RequesterRole: roleUnknown, RunID: g.RunID, GroupID: g.replica.Cluster(),
		NodeID:       g.replica.ID(),
		AppliedIndex: g.replica.Applied(), LogTimeMillis: g.Clock.Estimate(), ContinuesGroupTime: g.Clock.continuesGroupTime.Load(),
		WallClockMillis: g.Clock.WallClock().UnixMilli(), SnapshotSpaceBytes: g.FreeDiskBytes(),
		DiskSaveMicros: g.replica.DiskTime().Microseconds(), NewestSemantics: g.NewestSemantics, GroupSemantics: g.machine.Semantics(),
		Members: slices.DeleteFunc(g.members(&membership), g.isOtherLocal),
		Alarms:  g.LocalAlarms(), PlainPort: g.PlainPort(), FeedCompactionLimit: g.FeedCompactionLimit(),
		SentinelPort: sentinelPort, Stopping: g.isStopping(), ManagesVoters: g.managesVoters(g.replica.ID()),
		ReplicaPriority: g.Conf.Int("replica-priority"), IsUnannounced: !g.Conf.Bool("replica-announced"),
		Hostname: g.Conf.String("cluster-announce-hostname"), BackupPolicy: g.BackupPolicy(), ConfigHash: g.Lifecycle.configHash(),
	}
	if l := g.replica.Leader(); l.Known {
		h.LeaderID = l.ID
	}
	if _, ok := membership.Role(h.NodeID); !ok {
		h.State = stateJoining
	}
	if !g.JoinPlan.IsLocal && (requester == 0 || nodeid.IsLocal(requester)) {
		h.Locals = g.locals.statuses(membership.Locals)
	}
	h.UniformDirectives, h.CertificateKeys = g.Settings.Uniform(), g.CertificateKeys(h.NodeID)
	h.ScanSeed, _ = g.machine.Seed()
	role, isMember := membership.Role(requester)
	h.Key = g.keys.status(requester, isMember)
	if isMember {
		h.RequesterRole, h.SampledReadKeys = RoleName(role), string(g.readSamples.unsent(requester))
	} else if slices.Contains(membership.Removed, requester) {
		h.RequesterRole = roleRemoved
	}
	defer g.machine.RUnlock()
	if g.machine.RLock() {
		space := g.machine.Space()
		h.SharedDirectives = space.Config()
		if h.SnapshotSpaceBytes > 0 {
			h.SnapshotSpaceBytes += space.Store.DataMemory().Size() + space.Store.HistoryDiskBytes()
		}
		h.Revision = space.Store.Revision()
		h.RevisionHashes = space.Store.Milestones(milestonesPerHello)
	}
	if !isMember && hasRemovedLocal(h.SharedDirectives, requester) {
		h.RequesterRole = roleRemoved
	}
	return h
}
