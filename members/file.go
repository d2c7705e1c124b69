package members

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// The file MEMBERS in the data directory has the last addresses of the members that this node knew.
// The log takes precedence. The file helps a node whose log does not reach that far yet, or whose
// members have moved. It is text:
//
//	redoubt-members 1
//	cluster 1231432184092834
//	seed 17290348120398412
//	wants voter
//	member 4034522170823409 127.0.0.1:17001 127.0.0.1:7001
//	timing 50 500
//	join 9f86d081884c7d65
//	learner 2831906617402215
const membersFileFormat = 1

var errMembersDamaged = errors.New("is damaged")

type membersFile struct {
	groupID     uint64
	scanSeed    uint64
	wantsToVote bool
	isLocal     bool
	members     []sm.Member
	timing      RaftTiming // stored in milliseconds; zero in files of early versions, which ignore that line

	confirmedJoin string // see join_record.go; releases before 0.12.0 ignore that line

	learners []uint64 // only of a node in memory; releases before 0.14.0 ignore those lines
}

// newMembersFile returns the file of a node that is about to join the group of another, as its
// last decision says.
func (l *Lifecycle) newMembersFile(h *HelloReply, wantsToVote bool, timing RaftTiming) *membersFile {
	f := &membersFile{groupID: h.GroupID, scanSeed: h.ScanSeed, wantsToVote: wantsToVote, isLocal: l.isLocal.Load(), timing: timing}
	l.setJoinStatus(l.last.JoinStatus)
	f.confirmedJoin = *l.confirmedJoin.Load()
	for _, m := range h.Members {
		if m.Role != replica.Local {
			f.members = append(f.members, m.Member)
		}
	}
	return f
}

// lifecycleMembers returns the members, all as voters. f may be nil.
func (f *membersFile) lifecycleMembers() (list []lifecycle.Member) {
	if f == nil {
		return nil
	}
	for _, m := range f.members {
		list = append(list, lifecycle.Member{ID: m.NodeID, Address: m.ClientAddress})
	}
	return list
}

// readMembersFile returns nil if there is no such file.
func readMembersFile(dir string) (*membersFile, error) {
	path := filepath.Join(dir, datadir.Members)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	damaged := fmt.Errorf("%s %w; remove it and start with --join", path, errMembersDamaged)
	in := bufio.NewReader(bytes.NewReader(b))
	var f membersFile
	var format int
	var wants string
	if _, err := fmt.Fscanf(in, "redoubt-members %d\n", &format); err != nil {
		return nil, damaged
	}
	if format > membersFileFormat {
		return nil, fmt.Errorf("%s was written by a newer version; start that version instead", path)
	}
	if _, err := fmt.Fscanf(in, "cluster %d\nseed %d\nwants %s\n", &f.groupID, &f.scanSeed, &wants); err != nil {
		return nil, damaged
	}
	f.isLocal = wants == roleLocal
	f.wantsToVote = wants != roleLearner && !f.isLocal
	for line := range strings.Lines(string(b)) {
		var node uint64
		if _, err := fmt.Sscanf(line, "learner %d\n", &node); err == nil {
			f.learners = append(f.learners, node)
		}
	}
	for {
		var m sm.Member
		line, err := in.ReadString('\n')
		if err != nil {
			return &f, nil
		}
		if _, err := fmt.Sscanf(line, "member %d %s %s\n", &m.NodeID, &m.RaftAddress, &m.ClientAddress); err != nil {
			var heartbeat, election int64
			if n, _ := fmt.Sscanf(line, "timing %d %d\n", &heartbeat, &election); n == 2 {
				f.timing = RaftTiming{time.Duration(heartbeat) * time.Millisecond, time.Duration(election) * time.Millisecond}
			}
			_, _ = fmt.Fscanf(in, "join %s\n", &f.confirmedJoin) // only a local member has that line
			return &f, nil
		}
		f.members = append(f.members, m)
	}
}

func (f *membersFile) write(dir string) error {
	wants := roleVoter
	if f.isLocal {
		wants = roleLocal
	} else if !f.wantsToVote {
		wants = roleLearner
	}
	text := fmt.Appendf(nil, "redoubt-members %d\ncluster %d\nseed %d\nwants %s\n", membersFileFormat, f.groupID, f.scanSeed, wants)
	for _, m := range f.members {
		if m.RaftAddress != "" && m.ClientAddress != "" {
			text = fmt.Appendf(text, "member %d %s %s\n", m.NodeID, m.RaftAddress, m.ClientAddress)
		}
	}
	if f.timing.HeartbeatInterval > 0 {
		text = fmt.Appendf(text, "timing %d %d\n", f.timing.HeartbeatInterval.Milliseconds(), f.timing.ElectionTimeout.Milliseconds())
	}
	if f.confirmedJoin != "" {
		text = fmt.Appendf(text, "join %s\n", f.confirmedJoin)
	}
	for _, node := range f.learners {
		text = fmt.Appendf(text, "learner %d\n", node)
	}
	return datadir.WriteAtomic(filepath.Join(dir, datadir.Members), text)
}

// writeFile keeps MEMBERS up to date once there is more than one member.
func (g *Group) writeFile() {
	list := g.loggedMembers()
	now := timingOf(g.Conf.View())
	if g.State.IsStarting() { // the configuration may not have the group's values yet
		now = g.JoinPlan.Timing
	}
	last, wantsToVote := g.writtenMembersFile, g.Lifecycle.wantsToVote()
	confirmedJoin, learners := *g.Lifecycle.confirmedJoin.Load(), g.learnersToSave()
	isUnchanged := slices.Equal(list, last.members) && now == last.timing && wantsToVote == last.wantsToVote &&
		confirmedJoin == last.confirmedJoin && slices.Equal(learners, last.learners)
	if len(list) < 2 || isUnchanged {
		return
	}
	seed, ok := g.machine.Seed()
	if !ok {
		return
	}
	f := membersFile{groupID: g.replica.Cluster(), scanSeed: seed, wantsToVote: wantsToVote, members: list, timing: now,
		isLocal: g.JoinPlan.IsLocal, confirmedJoin: confirmedJoin, learners: learners}
	if err := f.write(g.DataDir); err != nil {
		g.Log.Warn("The file MEMBERS, with the addresses of the members, was not written", "err", err)
		return
	}
	g.writtenMembersFile = f
}
