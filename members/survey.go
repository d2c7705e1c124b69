package members

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	// reportWord makes RAFT HELLO include a lifecycle.Report. The address of a requester that
	// expects a member there may follow.
	reportWord = "report"
	// anonymousWord asks a node without data for its report, and needs no login.
	anonymousWord = "report-without-login"

	contactsMax = 256 // of one survey; further ones count as silent
)

// survey fills in the answers of all contacts, and of those that the answers name.
func (l *Lifecycle) survey(s *lifecycle.Situation) {
	maps.DeleteFunc(l.skipsByContact, func(contact string, _ int) bool { _, asked := l.hellos[contact]; return !asked })
	l.collectProbes(&s.Self)
	l.hellos = map[string]*HelloReply{}
	for {
		contacts := slices.DeleteFunc(s.Contacts(), func(contact string) bool { _, asked := l.hellos[contact]; return asked })
		contacts = contacts[:min(len(contacts), contactsMax-len(s.Answers))]
		if len(contacts) == 0 {
			return
		}
		requests := map[string]*surveyRequest{}
		for _, contact := range contacts {
			if l.probesByContact[contact] == nil {
				requests[contact] = l.startRequest(s.Self, contact)
			}
		}
		for _, contact := range contacts {
			request := requests[contact]
			if request == nil {
				l.hellos[contact] = nil
				s.Answers = append(s.Answers, l.probesByContact[contact].lastFailure)
				continue
			}
			<-request.done
			l.hellos[contact] = request.hello
			s.Answers = append(s.Answers, request.answer)
			l.concludeRequest(&s.Self, request)
		}
	}
}

// surveyRequest asks one contact for its report. Its results may be read once done is closed.
type surveyRequest struct {
	done     chan struct{}
	answer   lifecycle.Answer
	hello    *HelloReply
	isSilent bool // it has timed out
	endedAt  time.Time
}

func (l *Lifecycle) startRequest(self lifecycle.Report, contact string) *surveyRequest {
	r := &surveyRequest{done: make(chan struct{})}
	target, err := l.sharedName.target(contact)
	target.skip = l.skipsByContact[contact]
	go func() { // it ends with the group's context, or after a timeout
		defer close(r.done)
		startedAt := time.Now()
		if err == nil {
			r.answer, r.hello, err = l.ask(&self, contact, target)
		}
		if err != nil {
			r.answer, r.hello = l.askWithoutLogin(&self, contact, target, r.hello, err)
		}
		r.answer.Contact = contact
		r.endedAt = time.Now()
		r.isSilent = r.hello == nil && r.endedAt.Sub(startedAt) >= dialMax
	}()
	return r
}

// concludeRequest prepares the next request to the same contact.
func (l *Lifecycle) concludeRequest(self *lifecycle.Report, r *surveyRequest) {
	contact := r.answer.Contact
	// A name may stand for several nodes, of which the first is frozen, empty, or this one.
	if r.hello == nil || !r.hello.KnowsCluster() {
		l.skipsByContact[contact]++
	}
	if r.isSilent && probesSilentContacts(self) {
		l.probesByContact[contact] = &probe{lastFailure: r.answer, request: l.startRequest(*self, contact)}
	}
}

func failedAnswer(err error) lifecycle.Answer {
	var network *net.OpError
	if errors.As(err, &network) { // without the local port, which would make each reason a new one
		err = network.Err
	}
	return lifecycle.Answer{Err: err.Error(), IsRefusal: isPermanent(err), IsQueued: strings.Contains(err.Error(), lifecycle.QueuedReason)}
}

// isPermanent reports whether retrying cannot change the answer, as with WRONGPASS.
func isPermanent(err error) bool {
	_, isReply := errors.AsType[client.ErrorReply](err)
	return isReply && !isLoading(err) || errors.Is(err, errNotRedoubt)
}

func (l *Lifecycle) ask(self *lifecycle.Report, contact string, target dialTarget) (a lifecycle.Answer, h *HelloReply, err error) {
	g, key := l.g, ""
	if g.Running() {
		key = g.MemberPassword()
	}
	c, err := g.dial(g.ctx, key, target)
	if err != nil {
		return a, nil, err
	}
	defer c.Close()
	defer context.AfterFunc(g.ctx, func() { c.Close() })()
	do := func(args ...string) (client.Reply, error) { return c.Do(dialMax, args...) }
	request := []string{"RAFT", "HELLO", reportWord}
	if self.ExpectsMembers() {
		request = append(request, self.Address)
	}
	reply, err := do(request...)
	if err == nil {
		h, err = parseHello(reply)
	}
	if err == nil {
		a.Report, err = reportOf(h, contact)
		a.IsLeader, a.AdmitsLocals = h.LeaderID == h.NodeID, admitsLocals(h.GroupSemantics)
		a.LacksKey = g.keys.isRolledBack(h)
		for _, local := range h.Locals {
			a.Locals = append(a.Locals, local.NodeID)
		}
	}
	if a.IsLocal && !(a.HasLeader && a.IsServing) { // it must not be taken for a survivor, or for a voter without data
		err = errors.New("a local member answers there, and does not serve")
	}
	if err == nil && self.State == lifecycle.Damaged && !self.IsLocal {
		err = addRepairDetails(&a, do)
	}
	return a, h, err
}

// askWithoutLogin follows a failure of ask, and returns that failure unless a node without data
// answers. Such a node lacks the group's users, and each member may have a login of its own. Only
// nodes that form their first group must agree on a login, so that they exit if they do not.
func (l *Lifecycle) askWithoutLogin(self *lifecycle.Report, contact string, target dialTarget, h *HelloReply,
	err error) (lifecycle.Answer, *HelloReply) {
	failed := failedAnswer(err)
	if h != nil || !client.Refused(err) || failed.IsRefusal && self.GroupID == 0 || self.IsLocal {
		return failed, h
	}
	h, err = l.g.requestAnonymousReport(target)
	if err != nil && err.Error() == lifecycle.DataLoadingError { // that is why it has refused the login
		return failedAnswer(err), nil
	}
	if err != nil {
		return failed, nil
	}
	r, err := reportOf(h, contact)
	if err != nil || r.IsLocal || !r.LacksData() {
		return failed, nil
	}
	return lifecycle.Answer{Report: r, IsQueued: failed.IsQueued}, h
}

func (g *Group) requestAnonymousReport(target dialTarget) (*HelloReply, error) {
	conn, err := g.connect(g.ctx, target)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if g.Dialer.IsGuess(target.address, conn) {
		return nil, errStrangerAtGuess
	}
	reply, err := client.NewConn(conn).Do(dialMax, "RAFT", "HELLO", anonymousWord)
	if err != nil {
		return nil, err
	}
	return parseHello(reply)
}

// AnonymousReport answers the arguments after RAFT HELLO if they are anonymousWord, and this node
// has neither data nor a leader that is sending them. Otherwise it returns None. The answer has
// only IDs and addresses.
func (l *Lifecycle) AnonymousReport(args [][]byte) resp.Value {
	if len(args) != 1 || string(args[0]) != anonymousWord {
		return resp.None
	}
	r := l.currentReport()
	if !r.LacksData() || r.HasLeader {
		return resp.None
	}
	text, _ := json.Marshal(r)
	h := HelloReply{State: stateForming, RequesterRole: roleUnknown, RunID: r.RunID, ConfigHash: r.ConfigHash, Report: string(text)}
	return h.Value()
}

// reportOf returns the report in an answer. A node that sends none counts as starting, so that it
// is neither taken for lost nor left out of a new group.
func reportOf(h *HelloReply, contact string) (r lifecycle.Report, err error) {
	switch {
	case h.Report != "":
		if json.Unmarshal([]byte(h.Report), &r) != nil {
			return r, errNotRedoubt
		}
		if !slices.Contains([]lifecycle.State{lifecycle.Empty, lifecycle.Damaged, lifecycle.Removed, lifecycle.Running}, r.State) {
			r.State = lifecycle.Starting // an unknown state must not count as a loss
		}
	default:
		r = lifecycle.Report{State: lifecycle.Starting, Address: cmp.Or(h.member(h.NodeID).ClientAddress, contact),
			RunID: cmp.Or(h.RunID, contact), GroupID: h.GroupID, NodeID: h.NodeID}
	}
	r.HasLeader, r.IsServing = h.LeaderID != 0, h.KnowsCluster()
	if r.HasLeader && r.State == lifecycle.Empty && h.AppliedIndex > 0 { // the data has arrived since the report was made
		r.State = lifecycle.Starting
	}
	if r.State == lifecycle.Starting || r.HasLeader {
		r.Members = nil
		for _, m := range h.Members {
			r.Members = append(r.Members, lifecycle.Member{ID: m.NodeID, Address: m.ClientAddress, IsLearner: m.Role != replica.Voter})
		}
	}
	r.ConfigHash = h.ConfigHash
	r.ScanSeed = h.ScanSeed
	r.IsInMemory = r.IsInMemory || slices.Contains(h.UniformDirectives, [2]string{"durability", "memory"})
	parseRecords(h.SharedDirectives, h.GroupID).addTo(&r)
	return r, nil
}

// addRepairDetails asks for the fields of an answer that only a damaged node needs.
func addRepairDetails(a *lifecycle.Answer, do func(args ...string) (client.Reply, error)) error {
	group, err := health.QueryGroup(do)
	if err != nil && !a.HasLeader {
		a.IsQueued = failedAnswer(err).IsQueued
		return nil
	}
	for _, m := range group.Members {
		id, _ := strconv.ParseUint(m.ID, 16, 64)
		if m.Reachable {
			a.Reachable = append(a.Reachable, id)
		}
		if m.Reachable && !nodeid.IsLocal(id) && health.IsRaised(group.Alarms, Corrupt, m.ID) {
			a.Corrupt = append(a.Corrupt, id)
		}
	}
	return err
}

// member returns the member with an ID, or the zero value.
func (h *HelloReply) member(node uint64) Member {
	if i := slices.IndexFunc(h.Members, func(m Member) bool { return m.NodeID == node }); i >= 0 {
		return h.Members[i]
	}
	return Member{}
}
