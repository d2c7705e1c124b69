// Package status asks the members of a group how they are, and describes the group in a sentence and a table.
package status

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// answerMax is how long one node may take for all of its answers.
const answerMax = 3 * time.Second

// Group is the state of a group, as its members describe it.
type Group struct {
	Asked    string // address of the node that named the members
	Members  []Member
	Alarms   []Alarm
	Term     string
	Revision string
}

// Member is one node of a group. The first fields are known from the node that was asked; the others are empty where the member gave no answer.
type Member struct {
	ID      string
	Name    string // its id where it has no name
	Role    string // voter or learner
	Leads   bool
	Address string
	Heard   bool  // the node that was asked has heard from it lately
	Applied int64 // entries of the log

	Err     error // why it did not answer this program
	Version string
	Up      time.Duration
	Sync    time.Duration // how long its disk takes to sync the log
	Clients int64
	Memory  int64 // bytes
	Disk    int64 // bytes
}

// Alarm is an alarm that is raised. Node is the member that it is about, by its name in the table.
type Alarm struct{ Name, Node, Reason string }

// ErrJoining is returned if the node that was asked belongs to no group yet.
var ErrJoining = errors.New("the node is still joining its group, and knows no members yet: its log says what it waits for")

// errReplaced is the state of a member whose directory was emptied. The new node at its address has no vote.
var errReplaced = errors.New("another node answers at its address")

// Ask asks one node for the members of its group, and then each member how it is. A member that does not answer is no error.
func Ask(from client.Remote) (*Group, error) {
	c, err := client.Dial(from, answerMax)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	g := &Group{Asked: from.Address}
	if err := g.ask(c); err != nil {
		return nil, err
	}
	var asked sync.WaitGroup
	for i := range g.Members {
		m := &g.Members[i]
		asked.Go(func() {
			to := from
			to.Address = m.Address
			m.Err = m.ask(to)
		})
	}
	asked.Wait()
	return g, nil
}

// ask fills in what one node knows of its group.
func (g *Group) ask(c *client.Conn) error {
	info, err := c.Do(answerMax, "RAFT", "INFO")
	if refusal := client.Refusal(""); errors.As(err, &refusal) && strings.HasPrefix(string(refusal), "LOADING") {
		return ErrJoining
	}
	if err != nil {
		return err
	}
	g.Term = info.Pairs()["term"]
	revisions, err := c.Do(answerMax, "INFO", "revisions")
	if err != nil {
		return err
	}
	g.Revision = client.InfoFields(revisions.Text)["revision_current"]
	members, err := c.Do(answerMax, "RAFT", "MEMBERS")
	if err != nil {
		return err
	}
	for _, r := range members.List {
		f := r.Pairs()
		m := Member{ID: f["node"], Name: cmp.Or(f["name"], f["node"]), Role: f["role"], Leads: f["leader"] == "1", Address: f["client"], Heard: f["heard-ms"] != "-1",
			Applied: client.Number(f["applied"]), Sync: time.Duration(client.Number(f["disk-us"])) * time.Microsecond}
		g.Members = append(g.Members, m)
	}
	if len(g.Members) == 0 {
		return ErrJoining
	}
	slices.SortFunc(g.Members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	alarms, err := c.Do(answerMax, "RAFT", "ALARM", "LIST")
	for _, r := range alarms.List {
		f := r.Pairs()
		a := Alarm{f["alarm"], cmp.Or(f["member"], f["node"]), f["reason"]}
		if i := slices.IndexFunc(g.Members, func(m Member) bool { return m.ID == f["node"] }); i >= 0 {
			a.Node = g.Members[i].Name
		}
		g.Alarms = append(g.Alarms, a)
	}
	return err
}

// ask fills in what a member says of itself.
func (m *Member) ask(to client.Remote) error {
	c, err := client.Dial(to, answerMax)
	if err != nil {
		return err
	}
	defer c.Close()
	who, err := c.Do(answerMax, "RAFT", "INFO")
	if err != nil {
		return err
	}
	if who.Pairs()["node"] != m.ID {
		return errReplaced
	}
	r, err := c.Do(answerMax, "INFO", "all")
	if err != nil {
		return err
	}
	f := client.InfoFields(r.Text)
	m.Version = f["redoubt_version"]
	m.Up = time.Duration(client.Number(f["uptime_in_seconds"])) * time.Second
	m.Clients, m.Memory, m.Disk = client.Number(f["connected_clients"]), client.Number(f["used_memory"]), client.Number(f["disk_bytes"])
	m.Applied = max(m.Applied, client.Number(f["applied_index"]))
	return nil
}
