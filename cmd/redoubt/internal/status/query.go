// Package status queries the members of a group, and describes the group in a sentence and a table.
package status

import (
	"cmp"
	"errors"
	"fmt"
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

// Group is the result of Query.
type Group struct {
	health.Group
	QueriedAddress string // of the node that listed the members
	Revision       string // empty if the node pauses all commands
}

// ErrJoining is returned if the node that was asked belongs to no group yet.
var ErrJoining = errors.New("the node is still joining its group, and knows no members yet: its log says what it waits for")

// ErrWaiting is returned with the advice of a node that knows no members until it has a leader, as
// after a restart in memory.
var ErrWaiting = errors.New("the node waits")

// errReplaced is the error of a member whose directory was wiped. The new node at its address has
// no vote.
var errReplaced = errors.New("another node answers at its address")

var errAbsent = errors.New("it does not answer its group")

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
		if m.IsLocal() && !m.Reachable && m.UnreachableFor >= replyTimeout { // a machine that is gone must not delay the result
			m.Err = errAbsent
			continue
		}
		wg.Go(func() {
			to := from
			to.Address = m.Address
			m.Err = queryMember(m, to)
		})
	}
	wg.Wait()
	return g, nil
}

// query fills in what one node knows about its group.
func (g *Group) query(c *client.Conn) (err error) {
	g.Group, err = health.QueryGroup(func(args ...string) (client.Reply, error) { return c.Do(replyTimeout, args...) })
	var refusal client.ErrorReply
	if errors.As(err, &refusal) && strings.HasPrefix(string(refusal), "LOADING") || err == nil && len(g.Members) == 0 {
		info, _ := c.Do(replyTimeout, "RAFT", "INFO") // a node that has not opened its files refuses it
		if advice := info.Pairs()["advice"]; advice != "" {
			return fmt.Errorf("%w: %s", ErrWaiting, printable(advice))
		}
		_, err = c.Do(replyTimeout, "DBSIZE")
		if errors.As(err, &refusal) && strings.HasPrefix(string(refusal), "LOADING") {
			return fmt.Errorf("%w; it answers %s", ErrJoining, refusal)
		}
		return ErrJoining
	}
	if err != nil {
		return err
	}
	var shards client.Reply
	switch revisions, err := c.Do(replyTimeout, "INFO", "revisions"); {
	case err == nil:
		g.Revision = client.InfoFields(revisions.Text)["revision_current"]
		shards, err = c.Do(shardListTimeout, "RAFT", "SHARD", "LIST")
		if err != nil && !client.Refused(err) { // the user may lack the permission, or the version the command
			return err
		}
	case !health.IsRaised(g.Alarms, health.Paused, g.QueriedID):
		return err
	}
	g.SetShards(health.ParseShards(shards))
	g.NameMembers(func(m health.Member) string { return cmp.Or(m.Name, m.ID) })
	return nil
}

// queryMember fills in what a member reports about itself.
func queryMember(m *health.Member, to client.Remote) error {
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
	m.Warnings = strings.FieldsFunc(raftInfo.Pairs()["warnings"], func(r rune) bool { return r == '\n' })
	r, err := c.Do(replyTimeout, "INFO", "all")
	if err != nil {
		return err
	}
	m.SetInfo(r)
	return nil
}
