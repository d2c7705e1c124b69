// Package status queries the members of a group, and describes the group in a sentence and a table.
package status

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/health"
)

// replyTimeout is how long a node may take to connect or to reply.
const replyTimeout = 3 * time.Second

// shardListTimeout is longer, because the node may wait for each member of an unresponsive shard.
const shardListTimeout = 30 * time.Second

// Group is the state of a group, as its members describe it.
type Group struct {
	QueriedAddress string // address of the node that listed the members
	Members        []Member
	Alarms         []health.Alarm // of the group and of all shards
	Shards         []health.Shard // none if the group is not a shard
	Term           string
	Revision       string // empty if the node pauses all commands
}

// Member is one node of a group. The fields up to AppliedIndex come from the node that was queried
// first. The others come from the member itself, and are empty if it did not reply.
type Member struct {
	ID           string
	Name         string // the ID, if it has no name
	Role         string // voter or learner
	IsLeader     bool
	Address      string
	Reachable    bool  // the node that was queried first has had contact with it recently
	AppliedIndex int64 // applied index

	Err             error // why it did not answer this program
	Version         string
	Uptime          time.Duration
	LogSyncTime     time.Duration // how long its disk takes to sync the log
	ClientCount     int64
	MemoryBytes     int64 // bytes
	DiskBytes       int64 // bytes
	ReplicationLink health.ReplicationLink
	Backup          health.BackupState
}

// ErrJoining is returned if the node that was asked belongs to no group yet.
var ErrJoining = errors.New("the node is still joining its group, and knows no members yet: its log says what it waits for")

// errReplaced is the error of a member whose directory was wiped. The new node at its address has
// no vote.
var errReplaced = errors.New("another node answers at its address")

// Query asks one node for the members of its group, and then each member for its state. A member
// that does not reply is not an error.
func Query(from client.Remote) (*Group, error) {
	c, err := client.Dial(from, replyTimeout)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	g := &Group{QueriedAddress: from.Address}
	if err := g.query(c); err != nil {
		return nil, err
	}
	var wg sync.WaitGroup
	for i := range g.Members {
		m := &g.Members[i]
		wg.Go(func() {
			to := from
			to.Address = m.Address
			m.Err = m.query(to)
		})
	}
	wg.Wait()
	return g, nil
}

// query fills in what one node knows about its group.
func (g *Group) query(c *client.Conn) error {
	info, err := c.Do(replyTimeout, "RAFT", "INFO")
	if refusal := client.ErrorReply(""); errors.As(err, &refusal) && strings.HasPrefix(string(refusal), "LOADING") {
		return ErrJoining
	}
	if err != nil {
		return err
	}
	g.Term = info.Pairs()["term"]
	members, err := c.Do(replyTimeout, "RAFT", "MEMBERS")
	if err != nil {
		return err
	}
	for _, r := range members.List {
		f := r.Pairs()
		m := Member{ID: f["node"], Name: cmp.Or(f["name"], f["node"]), Role: f["role"], IsLeader: f["leader"] == "1", Address: f["client"],
			Reachable:    f["heard-ms"] != "-1",
			AppliedIndex: client.Number(f["applied"]), LogSyncTime: time.Duration(client.Number(f["disk-us"])) * time.Microsecond}
		g.Members = append(g.Members, m)
	}
	if len(g.Members) == 0 {
		return ErrJoining
	}
	slices.SortFunc(g.Members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return g.queryAlarms(c, info.Pairs()["node"])
}

func (g *Group) queryAlarms(c *client.Conn, node string) error {
	reply, err := c.Do(replyTimeout, "RAFT", "ALARM", "LIST")
	if err != nil {
		return err
	}
	alarms := health.ParseAlarms(reply)
	var shards client.Reply
	switch revisions, err := c.Do(replyTimeout, "INFO", "revisions"); {
	case err == nil:
		g.Revision = client.InfoFields(revisions.Text)["revision_current"]
		shards, err = c.Do(shardListTimeout, "RAFT", "SHARD", "LIST")
		if err != nil && !client.Refused(err) { // the user may lack the permission, or the version the command
			return err
		}
	case !health.IsRaised(alarms, health.Paused, node):
		return err
	}
	names := map[string]string{}
	for _, m := range g.Members {
		if m.Name != m.ID {
			names[m.ID] = m.Name
		}
	}
	g.Shards = health.ParseShards(shards)
	g.Alarms = health.Merge(alarms, g.Shards, names)
	return nil
}

// query fills in what a member reports about itself.
func (m *Member) query(to client.Remote) error {
	c, err := client.Dial(to, replyTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	raftInfo, err := c.Do(replyTimeout, "RAFT", "INFO")
	if err != nil {
		return err
	}
	if raftInfo.Pairs()["node"] != m.ID {
		return errReplaced
	}
	r, err := c.Do(replyTimeout, "INFO", "all")
	if err != nil {
		return err
	}
	f := client.InfoFields(r.Text)
	m.ReplicationLink, m.Backup = health.ParseLink(f), health.ParseBackup(f)
	m.Version = f["redoubt_version"]
	m.Uptime = time.Duration(client.Number(f["uptime_in_seconds"])) * time.Second
	m.ClientCount = client.Number(f["connected_clients"])
	m.MemoryBytes = client.Number(f["used_memory"])
	m.DiskBytes = client.Number(f["disk_bytes"])
	m.AppliedIndex = max(m.AppliedIndex, client.Number(f["applied_index"]))
	return nil
}
