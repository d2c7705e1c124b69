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

// A Redoubt group has no command stream. Instead, its replica group requests pages (see pages.go):
// first the keys at a revision, then the changes since. Each page becomes one request here, and
// ends at a revision boundary of the source. So readers never see half a transaction.

// A replica group that has caught up waits before it polls again. The delay doubles each time that
// there is nothing new.
const (
	pollDelayMin   = 5 * time.Millisecond
	pollDelayMax   = 100 * time.Millisecond
	heartbeatEvery = 5 * time.Second // on an idle link, how often the log records that the link is up
)

// sourceMembers lists the members of the source group, as it last reported them.
type sourceMembers struct {
	configuredAddress string // the argument of REPLICAOF
	historyID         string
	addresses         []string
}

// redoubtSourceLink is a sourceLink to a Redoubt node.
type redoubtSourceLink struct {
	//HERE
	*sourceLink
	conn              *client.Conn
	source            redisrepl.Source
	configuredAddress string // the argument of REPLICAOF
	result            *linkResult
	nextPagesRequest  pagesRequest
	hasIndexes        bool      // the search indexes of the source have been proposed
	consistentAtRev   uint64    // during a full sync: the source revision from which the copy is consistent
	fullSyncChangedAt time.Time // when the full sync began or ended
	lastProposalAt    time.Time
}

// replicateFromOtherMember is tried when the server named by REPLICAOF cannot be reached. It
// returns cause unless another member of that group answers.
func (l *sourceLink) replicateFromOtherMember(
	ctx context.Context, source redisrepl.Source, at *sm.ReplicationSource, result *linkResult, cause error,
) error {
	others := l.importer.sourceMembers
	if others.configuredAddress != at.Address {
		return cause
	}
	for _, i := range rand.Perm(len(others.addresses)) {
		source.Address = others.addresses[i]
		if source.Address == at.Address {
			continue
		}
		if err := l.replicateFromGroup(ctx, source, at, result); l.importer.link.Load() == l {
			return err
		}
	}
	return cause
}

// replicateFromGroup replicates from a Redoubt node until an error occurs.
func (l *sourceLink) replicateFromGroup(ctx context.Context, source redisrepl.Source, at *sm.ReplicationSource, result *linkResult) error {
	if l.importer.machine.Semantics() < uint64(keyspace.SemanticsOfCopies) {
		return errors.New("another group can be followed when all members of this one are of a version that can do so")
	}
	conn, err := source.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	g := &redoubtSourceLink{sourceLink: l, conn: client.NewConn(conn), source: source, configuredAddress: at.Address, result: result}
	g.conn.SetReplyLimit(int(source.CommandBytesMax) + 2*responseBytes)
	if login := source.Login(); login != nil {
		if _, err := g.conn.Do(source.IdleTimeout, login...); err != nil {
			return err
		}
	}
	if g.nextPagesRequest.Group, _ = l.importer.DescribeGroup(false); at.Phase == sm.ReplicationStreaming {
		g.nextPagesRequest.History, g.nextPagesRequest.Position = at.ReplicationID, mvcc.CopyCursor{
			Revision: at.ReplicationOffset, Walk: mvcc.KeyWalkCursor{Done: true},
		}
	}
	for delay := pollDelayMin; ctx.Err() == nil; {
		requestedAt := l.importer.Clock.Mono()
		a, pieces, err := g.fetchPages()
		if err == nil {
			err = g.proposePages(a, pieces)
		}
		if err != nil {
			return g.tryOtherMembers(ctx, at, err)
		}
		if !g.inFullSync.Load() {
			l.importer.sampleOffset(requestedAt, a.Revision)
		}
		if delay = min(2*delay, pollDelayMax); len(pieces) > 0 {
			delay = pollDelayMin
		}
		if pos := &g.nextPagesRequest.Position; pos.Walk.Done && pos.Revision >= a.Revision {
			time.Sleep(delay)
		}
	}
	return ctx.Err()
}

// tryOtherMembers returns the error that closed the link. But if the configured member refused the
// first request, as a member without a quorum does, it tries the other members first.
func (l *redoubtSourceLink) tryOtherMembers(ctx context.Context, at *sm.ReplicationSource, err error) error {
	if l.source.Address == l.configuredAddress && client.Refused(err) && l.importer.link.Load() != l.sourceLink {
		return l.replicateFromOtherMember(ctx, l.source, at, l.result, err)
	}
	return err
}

// fetchPages sends the next request and returns the response, if this group can use it.
func (l *redoubtSourceLink) fetchPages() (a *pagesResponse, pieces []client.Reply, err error) {
	r, err := l.conn.Do(l.source.IdleTimeout, "RAFT", "PAGES", encode(&l.nextPagesRequest))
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
	case l.source.Address != l.configuredAddress && a.History != l.importer.sourceMembers.historyID:
		return nil, nil, errors.New(l.source.Address + " belongs to another group by now")
	case a.Refusal != "":
		return nil, nil, errCannotReplicate{fmt.Errorf("that group cannot be followed: %.200s", a.Refusal)}
	case a.Semantics > l.importer.machine.Semantics():
		return nil, nil, errors.New("that group runs a newer version; replication continues when this one is upgraded")
	}
	l.importer.sourceMembers = sourceMembers{l.configuredAddress, a.History, a.Members}
	return a, r.List[1:], nil
}

// proposePages proposes the content of a response.
func (l *redoubtSourceLink) proposePages(a *pagesResponse, pieces []client.Reply) error {
	l.connected()
	if a.NeedsFullSync {
		return l.beginFullSync(a)
	}
	if a.Libraries != l.nextPagesRequest.Libraries {
		l.nextPagesRequest.Libraries = a.Libraries
		if err := l.send(l.nextPagesRequest.Position.Revision,
			sm.MultiCommand{Args: append([][]byte{[]byte(sm.TakeCommand), []byte("LIBRARIES")}, a.Codes...)}); err != nil {
			return err
		}
	}
	// A new link does not know which indexes this group has, so it takes them once in any case.
	if (a.Indexes != l.nextPagesRequest.Indexes || !l.hasIndexes) && a.Semantics >= uint64(keyspace.SemanticsOfDocuments) {
		l.nextPagesRequest.Indexes, l.hasIndexes = a.Indexes, true
		if err := l.send(l.nextPagesRequest.Position.Revision,
			sm.MultiCommand{Args: append([][]byte{[]byte(sm.TakeCommand), []byte("INDEXES")}, a.IndexRows...)}); err != nil {
			return err
		}
	}
	for _, page := range a.Pages {
		if page.Pieces < 0 || page.Pieces > len(pieces) {
			return client.ErrReply
		}
		var ops []sm.MultiCommand
		for _, piece := range pieces[:page.Pieces] {
			ops = append(ops, sm.MultiCommand{Args: [][]byte{[]byte(sm.TakeCommand), []byte("ROWS"), []byte(piece.Text)}})
		}
		if pieces = pieces[page.Pieces:]; !l.nextPagesRequest.Position.Walk.Done {
			l.consistentAtRev = a.Revision // the scan omits elements that changed up to that revision
		}
		if len(ops) > 0 || page.Next.Revision != l.nextPagesRequest.Position.Revision || time.Since(l.lastProposalAt) >= heartbeatEvery {
			if err := l.send(page.Next.Revision, ops...); err != nil {
				return err
			}
		}
		l.nextPagesRequest.Position = page.Next
	}
	if pos := &l.nextPagesRequest.Position; l.inFullSync.Load() && pos.Walk.Done && pos.Revision >= l.consistentAtRev {
		return l.endFullSync()
	}
	l.result.becameStable = !l.inFullSync.Load() && (!l.result.beganFullSync || time.Since(l.fullSyncChangedAt) >= stableLinkTime)
	return nil
}

// send proposes a request that advances the group to a revision of the source. During a full sync,
// the offset counts requests instead.
func (l *redoubtSourceLink) send(revision uint64, ops ...sm.MultiCommand) error {
	l.lastProposalAt = time.Now()
	if l.inFullSync.Load() {
		revision = l.proposedOffset + 1
	}
	return l.propose(revision, 0, ops, false)
}

// beginFullSync removes all data. A link does at most one full sync, so that replicateLoop can wait
// between two of them.
func (l *redoubtSourceLink) beginFullSync(a *pagesResponse) error {
	if l.result.beganFullSync {
		return errors.New("that group has compacted changes that are not here yet; raise its history-max-bytes")
	}
	if err := l.wait(); err != nil {
		return err
	}
	if err := l.control("COPY"); err != nil {
		return err
	}
	l.inFullSync.Store(true)
	l.importer.lag.dropSamples()
	l.result.beganFullSync = true
	l.result.becameStable = false
	l.fullSyncChangedAt = time.Now()
	l.proposedOffset = 0
	l.nextPagesRequest = pagesRequest{Group: l.nextPagesRequest.Group, History: a.History, Position: mvcc.CopyCursor{Revision: a.Revision}}
	l.importer.Log.Info("Copying the data of the replication source", "server", l.source.Address)
	return nil
}

func (l *redoubtSourceLink) endFullSync() error {
	revision := l.nextPagesRequest.Position.Revision
	if err := l.wait(); err != nil {
		return fmt.Errorf("the copy is not whole: %w", err)
	}
	if err := l.control("COPIED", strconv.FormatUint(l.proposedOffset, 10), l.nextPagesRequest.History, strconv.FormatUint(revision, 10),
		"0"); err != nil {
		return err
	}
	l.importer.Log.Info("Full sync complete; now replicating changes",
		"server", l.source.Address, "took", time.Since(l.fullSyncChangedAt).Round(time.Millisecond))
	l.inFullSync.Store(false)
	l.proposedOffset, l.fullSyncChangedAt = revision, time.Now()
	return nil
}
