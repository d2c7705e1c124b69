package fromredis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/fromredis/internal/redisrepl"
	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// Another group of Redoubt has no stream of commands. Its follower asks it for pages (see pages.go): the keys as of a revision, then the changes
// since. Each page is one request here, and ends where a revision of the source ends. So readers never see half a transaction.

// A follower that has caught up rests before it asks again: twice as long each time that nothing was new.
const (
	restLeast = 5 * time.Millisecond
	restMost  = 100 * time.Millisecond
	beatEvery = 5 * time.Second // without news the log is told this often that the link is up
)

// otherMembers are those of the followed group, as it has last named them.
type otherMembers struct {
	of        string // the address that REPLICAOF has named
	history   string
	addresses []string
}

// groupLink is a followLink to a node of Redoubt.
type groupLink struct {
	*followLink
	conn     *client.Conn
	source   redisrepl.Source
	named    string // the address that REPLICAOF has named
	tried    *attempt
	question pagesQuestion
	whole    uint64    // during a copy: the source's revision from which on the copy is whole
	since    time.Time // when the copy began, or ended
	proposed time.Time // the last request
}

// followOtherMember is tried when the server of REPLICAOF cannot be reached. It returns that error unless another member of its group answers.
func (l *followLink) followOtherMember(ctx context.Context, source redisrepl.Source, at *sm.Followed, tried *attempt, fault error) error {
	others := l.node.others
	if others.of != at.Source {
		return fault
	}
	for _, i := range rand.Perm(len(others.addresses)) {
		if source.Address = others.addresses[i]; source.Address == at.Source {
			continue
		}
		if err := l.followGroup(ctx, source, at, tried); l.node.link.Load() == l {
			return err
		}
	}
	return fault
}

// followGroup follows a node of Redoubt until an error occurs.
func (l *followLink) followGroup(ctx context.Context, source redisrepl.Source, at *sm.Followed, tried *attempt) error {
	if l.node.machine.Semantics() < uint64(keyspace.SemanticsOfCopies) {
		return errors.New("another group can be followed when all members of this one are of a version that can do so")
	}
	conn, err := source.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	g := &groupLink{followLink: l, conn: client.Over(conn), source: source, named: at.Source, tried: tried}
	g.conn.Allow(int(source.Most) + 2*answerBytes)
	if login := source.Login(); login != nil {
		if _, err := g.conn.Do(source.Silence, login...); err != nil {
			return err
		}
	}
	if g.question.Group, _ = l.node.Group(false); at.Phase == sm.FollowStream {
		g.question.History, g.question.Place = at.History, mvcc.Place{Revision: at.Offset, Walk: mvcc.Walk{Done: true}}
	}
	for rest := restLeast; ctx.Err() == nil; {
		a, pieces, err := g.ask()
		if err == nil {
			err = g.take(a, pieces)
		}
		if err != nil {
			return g.orOtherMember(ctx, at, err)
		}
		if rest = min(2*rest, restMost); len(pieces) > 0 {
			rest = restLeast
		}
		if place := &g.question.Place; place.Walk.Done && place.Revision >= a.Revision {
			time.Sleep(rest)
		}
	}
	return ctx.Err()
}

// orOtherMember returns the error that has ended the link. But if the named member has refused the first question, as one without a quorum does,
// the others are tried first.
func (g *groupLink) orOtherMember(ctx context.Context, at *sm.Followed, err error) error {
	if g.source.Address == g.named && client.Refused(err) && g.node.link.Load() != g.followLink {
		return g.followOtherMember(ctx, g.source, at, g.tried, err)
	}
	return err
}

// ask returns the answer to the next question, if this group can use it.
func (g *groupLink) ask() (a *pagesAnswer, pieces []client.Reply, err error) {
	r, err := g.conn.Do(g.source.Silence, "RAFT", "PAGES", encode(&g.question))
	if errors.Is(err, client.ErrLong) {
		return nil, nil, redisdir.ErrLarge
	}
	if err != nil {
		return nil, nil, err
	}
	if len(r.List) == 0 || json.Unmarshal([]byte(r.List[0].Text), &a) != nil || a == nil || a.History == "" || len(a.Codes)%2 != 0 {
		return nil, nil, client.ErrReply
	}
	switch {
	case g.source.Address != g.named && a.History != g.node.others.history:
		return nil, nil, errors.New(g.source.Address + " belongs to another group by now")
	case a.Refusal != "":
		return nil, nil, errCannotFollow{fmt.Errorf("that group cannot be followed: %.200s", a.Refusal)}
	case a.Semantics > g.node.machine.Semantics():
		return nil, nil, errors.New("that group runs a newer version; following goes on when this one does")
	}
	g.node.others = otherMembers{g.named, a.History, a.Members}
	return a, r.List[1:], nil
}

// take proposes what an answer brings.
func (g *groupLink) take(a *pagesAnswer, pieces []client.Reply) error {
	g.connected()
	if a.Anew {
		return g.beginCopy(a)
	}
	if a.Libraries != g.question.Libraries {
		g.question.Libraries = a.Libraries
		if err := g.send(g.question.Place.Revision, sm.Op{Args: append([][]byte{[]byte(sm.TakeCommand), []byte("LIBRARIES")}, a.Codes...)}); err != nil {
			return err
		}
	}
	for _, page := range a.Pages {
		if page.Pieces < 0 || page.Pieces > len(pieces) {
			return client.ErrReply
		}
		var ops []sm.Op
		for _, piece := range pieces[:page.Pieces] {
			ops = append(ops, sm.Op{Args: [][]byte{[]byte(sm.TakeCommand), []byte("ROWS"), []byte(piece.Text)}})
		}
		if pieces = pieces[page.Pieces:]; !g.question.Place.Walk.Done {
			g.whole = a.Revision // the walk leaves out elements that have changed up to there
		}
		if len(ops) > 0 || page.Next.Revision != g.question.Place.Revision || time.Since(g.proposed) >= beatEvery {
			if err := g.send(page.Next.Revision, ops...); err != nil {
				return err
			}
		}
		g.question.Place = page.Next
	}
	if place := &g.question.Place; g.copies.Load() && place.Walk.Done && place.Revision >= g.whole {
		return g.endCopy()
	}
	g.tried.steady = !g.copies.Load() && (!g.tried.copied || time.Since(g.since) >= steadyLink)
	return nil
}

// send proposes a request that takes the group to a revision of the source. During a copy the place counts requests.
func (g *groupLink) send(revision uint64, ops ...sm.Op) error {
	if g.proposed = time.Now(); g.copies.Load() {
		revision = g.place + 1
	}
	return g.propose(revision, 0, ops, false)
}

// beginCopy removes all data. One link makes one copy, so that the pauses of keepFollowing lie between two.
func (g *groupLink) beginCopy(a *pagesAnswer) error {
	if g.tried.copied {
		return errors.New("that group has compacted changes that are not here yet; raise its history-max-bytes")
	}
	if err := g.wait(); err != nil {
		return err
	}
	if err := g.control("COPY"); err != nil {
		return err
	}
	g.copies.Store(true)
	g.tried.copied, g.tried.steady, g.since, g.place = true, false, time.Now(), 0
	g.question = pagesQuestion{Group: g.question.Group, History: a.History, Place: mvcc.Place{Revision: a.Revision}}
	g.node.Log.Info("Copying the data of the server that is followed", "server", g.source.Address)
	return nil
}

func (g *groupLink) endCopy() error {
	revision := g.question.Place.Revision
	if err := g.wait(); err != nil {
		return fmt.Errorf("the copy is not whole: %w", err)
	}
	if err := g.control("COPIED", strconv.FormatUint(g.place, 10), g.question.History, strconv.FormatUint(revision, 10), "0"); err != nil {
		return err
	}
	g.node.Log.Info("The data of the server that is followed are here, and its changes follow", "server", g.source.Address, "took", time.Since(g.since).Round(time.Millisecond))
	g.copies.Store(false)
	g.place, g.since = revision, time.Now()
	return nil
}
