package admin

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
)

// backupHandlers answer BACKUP.
type backupHandlers struct{ *Node }

// commands returns the commands that `redoubt backup` sends to a node.
func (nd backupHandlers) commands() []sessionCommand {
	one := func(name, syntax, summary, cost string, arity command.Arity, f commandHandler) sessionCommand {
		return declare.WithGroup("redoubt", declare.WithComplexity(cost, declare.Node(name, syntax, summary, "redoubt", arity,
			declare.Operator|command.NoMulti, acl.Dangerous, f)))
	}
	return []sessionCommand{declare.WithGroup("redoubt", declare.Node("BACKUP", "", "Groups the subcommands that copy all data.",
		"redoubt", command.AtLeast(2), 0, 0, nil,
		one("START", "[revision]", "Pins all data as of a revision, by default the current one, and tells what it is.",
			"O(N) with N keys and elements", command.Between(2, 3), nd.backupStart),
		one("READ", "id", "Returns the next piece of a backup, and null after the last.", "O(1)", command.Exactly(3), nd.backupRead),
		one("STOP", "id", "Ends a backup before it is read to its end.", "O(1)", command.Exactly(3), nd.backupStop),
		declare.Help[*clients.Session]("redoubt", acl.Slow),
	))}
}

// backupStart is BACKUP START. Without a revision, the backup has every write that was acknowledged
// before the command, unless the connection is READONLY.
func (nd backupHandlers) backupStart(s *clients.Session, args [][]byte) resp.Value {
	rev := uint64(0)
	if len(args) == 3 {
		var ok bool
		if rev, ok = argv.Uint(args[2]); !ok || rev == 0 {
			return argv.ErrNotInteger
		}
	}
	stale := s.Peer().AllowsStaleReads
	return s.RunOnPool(func() resp.Value {
		if !stale && nd.Writer.AwaitReadIndex() != nil {
			return commit.NoQuorum
		}
		nd.Machine.AwaitPublished()
		asOfMillis := nd.Machine.LogTime()
		if !stale { // the log of an idle node may end long ago
			asOfMillis = max(asOfMillis, nd.Clock.Estimate())
		}
		id, b, err := nd.startBackup(rev)
		if err != nil {
			return backupErrorReply(err)
		}
		text, number := resp.BulkString, func(n uint64) resp.Value { return resp.BulkString(strconv.FormatUint(n, 10)) }
		return resp.Map(
			text("id"), number(id), text("cluster"), text(members.FormatID(nd.Replica.Cluster())), text("node"),
			text(members.FormatID(nd.Replica.ID())),
			text("revision"), number(b.rev), text("compacted"), number(b.snapshotInfo.CompactedRev), text("applied"),
			number(b.snapshotInfo.AppliedIndex),
			text("logtime"), number(uint64(asOfMillis)), text("content"), text(fmt.Sprintf("%016x", b.contentHash)),
		)
	})
}

func backupErrorReply(err error) resp.Value {
	switch {
	case errors.Is(err, mvcc.ErrCompacted):
		return command.ErrorReply(mvcc.ErrCompacted)
	case errors.Is(err, mvcc.ErrFuture):
		return command.ErrorReply(mvcc.ErrFuture)
	}
	return resp.Error("ERR " + words.OneLine(err.Error()))
}

func (nd backupHandlers) backupRead(s *clients.Session, args [][]byte) resp.Value {
	id, ok := argv.Uint(args[2])
	if !ok {
		return argv.ErrNotInteger
	}
	return s.RunOnPool(func() resp.Value {
		nd.ReleaseDumpsIfFull() // the client may store the backup on this node's disk
		chunk, err := nd.backups.read(id)
		switch {
		case err != nil:
			return backupErrorReply(err)
		case len(chunk) == 0:
			return resp.Null()
		}
		return resp.Bulk(chunk)
	})
}

func (nd backupHandlers) backupStop(_ *clients.Session, args [][]byte) resp.Value {
	id, ok := argv.Uint(args[2])
	if !ok {
		return argv.ErrNotInteger
	}
	if !nd.backups.drop(id) {
		return resp.Error("ERR " + errNoBackup.Error())
	}
	return resp.OK()
}
