package console

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// visit is the console as one user sees it.
//
// Keys are read over a connection that has the user's rights, so the server judges each command as it does for any client. Members are asked with
// the node's own rights, once for all browsers, and the user gets the parts whose commands that user may run. Users are the same on all members.
type visit struct {
	*Console
	user string
}

func (c visit) may(command string, keys ...string) bool { return c.node.May(c.user, command, keys...) }

// lacks returns a sentence that names the commands which the user may not run, or "" if there are none.
func (c visit) lacks(commands ...string) string {
	missing := slices.DeleteFunc(commands, func(command string) bool { return c.may(command) })
	if len(missing) == 0 {
		return ""
	}
	return "The user " + printable(c.user) + " lacks `+" + strings.Join(missing, " +") + "`."
}

// database is a connection with the rights of a user, and what the page has to know about the history.
type database struct {
	*asker
	stale     bool   // there is no quorum: reads return what this node last knew
	total     int64  // keys; -1 if the user may not count them
	compacted uint64 // the oldest revision that can be read
	kept      string // for how long history is kept; "" if no time limits it
}

// open connects for a question about keys.
func (c visit) open(ctx context.Context, db int) (d *database, err error) {
	d = &database{stale: c.node.State(ctx) != ""}
	if d.asker, err = c.ask(ctx, db, d.stale); err != nil {
		return nil, err
	}
	if err = d.survey(); err == nil {
		err = c.node.Become(d.conn, c.user)
	}
	if err == nil && db != 0 {
		_, err = d.do("SELECT", strconv.Itoa(db)) // again, since the user may have no way into this database
	}
	if err != nil {
		d.close()
		return nil, err
	}
	if !c.may("dbsize") {
		d.total = -1
	}
	return d, nil
}

// survey fills in the facts. Its first read asks the quorum. After that this node has everything that was acknowledged before, so the reads that
// follow need no quorum.
func (d *database) survey() (err error) {
	if d.total, err = d.number(0, "DBSIZE"); err != nil {
		return err
	}
	if _, err = d.do("READONLY"); err != nil {
		return err
	}
	r, _ := d.do("CONFIG", "GET", "history-max-age") // CONFIG may be renamed; a broken connection fails the next command
	if age := time.Duration(client.Number(r.Pairs()["history-max-age"])) * time.Millisecond; age > 0 {
		d.kept = rough(age)
	}
	info, err := d.do("INFO", "revisions")
	d.compacted = uint64(client.Number(client.InfoFields(info.Text)["revision_compacted"]))
	return err
}

// allowedOf returns the parts of a reading that the user may see. The reading is shared, and stays as it is.
func (c visit) allowedOf(all *Group) *Group {
	g := *all
	if why := c.lacks("info", "raft|info", "raft|members", "raft|alarm"); why != "" && g.Members != nil {
		g = Group{Log: g.Log, Verdict: Verdict{State: "note", Title: "This node serves clients.", Text: "Members and alarms are not shown. " + why}}
		if !all.works { // which /readyz tells everybody
			g.Verdict.State, g.Verdict.Title = "bad", "Writes and reads fail on this node."
		}
	}
	if c.lacks("raft|shard") != "" {
		g.Shards = nil
	}
	if g.NoLog = c.lacks("monitor"); g.NoLog != "" { // the log may name any key and any client, as MONITOR does
		g.Log = nil
	}
	if g.NoCharts = c.lacks("raft|figures", "config|get"); g.NoCharts != "" {
		g.Quota, g.Members = 0, slices.Clone(g.Members)
		for i := range g.Members {
			g.Members[i].Figures = nil
		}
	}
	return &g
}
