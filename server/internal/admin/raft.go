package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/sm"
)

// raftHandlers answer RAFT.
type raftHandlers struct{ *Node }

// commands show and change the group of nodes. Operators use them, and so do the nodes among
// themselves.
func (nd raftHandlers) commands() []sessionCommand {
	one := func(name, syntax, summary string, arity command.Arity, flags command.Flags, f commandHandler) sessionCommand {
		flags |= declare.Operator | command.AllowOutOfService
		return declare.WithGroup("redoubt", declare.Node(name, syntax, summary, "redoubt", arity, flags, acl.Dangerous, f))
	}
	pages := one("PAGES", "question", "Sends keys and changes to a group that follows this one.", command.Exactly(3),
		command.NoMulti|command.SkipSlowlog, nd.raftPages)
	pages.Flags &^= command.AllowOutOfService
	group := func(name, syntax, summary string, arity command.Arity, flags command.Flags, f commandHandler) sessionCommand {
		return declare.ChangingIf(raftChangesGroup, declare.WithScope(command.GroupScope, one(name, syntax, summary, arity, flags, f)))
	}
	disarms := func(c sessionCommand) sessionCommand {
		c.Permissions.Commands = disarmPermissions
		return c
	}
	return []sessionCommand{declare.WithGroup("redoubt", declare.Node("RAFT", "", "Groups the subcommands about the group of nodes.",
		"redoubt", command.AtLeast(2), 0, 0, nil,
		one("INFO", "", "Returns what this node knows of itself and of the leader.", command.Exactly(2), declare.Anytime, nd.raftInfo),
		one("MEMBERS", "", "Returns the members, and what this node last heard of each.", command.Exactly(2), declare.Anytime,
			nd.raftMembers),
		one("FIGURES", "seconds", "Returns what this node noted of its load in that time, at equal steps.", command.Exactly(3),
			declare.Anytime, nd.raftLoadHistory),
		group("ADD", "node raft-address client-address [name]", "Adds a node that receives all data and does not vote.",
			command.Between(5, 6), 0, nd.raftAdd),
		group("PROMOTE", "node", "Makes a learner a voter.", command.Exactly(3), 0, nd.raftPromote),
		group("REMOVE", "node [FORCE]", "Removes a member permanently; with FORCE, even if too few of the others answer.",
			command.Between(3, 4), 0, nd.raftRemove),
		declare.Added(keyspace.SemanticsOfLockOut, group("REVOKE", "node key-hash [key-hash ...] [FORCE]",
			"Removes a member, and locks its machine out by revoking the keys of its certificates.", command.AtLeast(4),
			command.NoMulti, nd.raftRevoke)),
		group("TRANSFER", "[node]", "Hands the leadership to a voter, by default to any other one.", command.Between(2, 3), 0,
			nd.raftTransfer),
		one("SNAPSHOT", "", "Makes this node's state durable and drops the log before it.", command.Exactly(2), 0, nd.raftSnapshot),
		declare.Added(keyspace.SemanticsOfGroupCommands, group("SYNC-CLOCK", "", "Advances the group's clock to the voters' wall clocks.",
			command.Exactly(2), command.NoMulti, nd.raftSyncClock)),
		handsOutKey(one("HELLO", "[cluster node raft-address client-address [run]]", "Acquaints nodes with each other.", command.AtLeast(2),
			declare.Anytime|command.Fast, nd.raftHello)),
		one("HASH", "revision part bits", "Returns the content hash of one of 2^bits parts of the keys as of a revision.",
			command.Exactly(5), 0, nd.raftHash),
		declare.Added(keyspace.SemanticsOfShards,
			group("SHARD", shards.Syntax, "Shows and changes the shards of a cluster, and moves slots between them. "+
				"ADD makes the empty group at that address a shard. BALANCE moves slots until all shards are equally full. "+
				"STOP ends all moves. REMOVE moves a shard's slots away first; FORCE gives up the keys of a lost shard. "+
				"FOLLOW follows a Redis Cluster, or takes over from it. "+
				"REJOIN lets a restored shard serve in its cluster, and ALONE as a group of its own.",
				command.AtLeast(3), command.NoMulti, nd.raftShard)),
		declare.Added(keyspace.SemanticsOfShards, declare.ChangingIf(shardCallChangesGroup,
			one("SHARD-CALL", "verb question", "Answers a node of another shard.",
				command.Exactly(4), command.NoMulti|command.SkipSlowlog|command.Loading, nd.raftShardCall))),
		declare.Added(keyspace.SemanticsOfCopies, pages),
		disarms(group("ALARM", "LIST | DISARM [name [node]]", "Returns the alarms that are raised, or disarms them.",
			command.Between(3, 5), command.Loading, nd.raftAlarm)),
		declare.Added(keyspace.SemanticsOfDisarmPermission, disarms(group("DISARM", "[name [node]]",
			"Disarms alarms. Like ALARM DISARM, it needs the permissions for both ALARM and DISARM.", command.Between(2, 4), 0,
			func(s *clients.Session, args [][]byte) resp.Value { return nd.disarm(s, args[2:]) }))),
		// Package clients has the handlers of these two.
		declare.Added(keyspace.SemanticsOfClientScope, one("LOCAL", "command subcommand [arg [arg ...]]",
			"Runs CLIENT LIST, KILL, UNBLOCK, PAUSE or UNPAUSE for this member's connections only.", command.AtLeast(4),
			declare.Anytime, nil)),
		declare.Added(keyspace.SemanticsOfClientScope, one("MEMBER-CALL", "node [arg [arg ...]]",
			"Answers another member about this one's connections.", command.AtLeast(3),
			declare.Anytime|command.NoMulti|command.SkipSlowlog, nil)),
		declare.Help[*clients.Session]("redoubt", acl.Slow),
	))}
}

// handsOutKey makes a request for the group's key need the permission to run RAFT ADD.
func handsOutKey(hello sessionCommand) sessionCommand {
	hello.Permissions.Commands = func(args [][]byte) []string {
		if members.IsKeyRequest(args[2:]) {
			return []string{"raft|add"}
		}
		return nil
	}
	return hello
}

// raftChangesGroup is command.Spec.ChangesGroup of the subcommands about the group. The alarm
// REPAIRED belongs to one member.
func raftChangesGroup(args [][]byte) bool {
	switch {
	case argv.Is(args[1], "SHARD"):
		return !argv.Is(args[2], "LIST")
	case argv.Is(args[1], "ALARM"), argv.Is(args[1], "DISARM"):
		return disarmPermissions(args) != nil && !slices.ContainsFunc(args, func(arg []byte) bool { return argv.Is(arg, health.Repaired) })
	}
	return true
}

// shardCallChangesGroup leaves out the verbs that a new group answers without a quorum, before it
// has the key of the shards.
func shardCallChangesGroup(args [][]byte) bool {
	return !slices.Contains([]string{"CLAIM", "FIT", "SUCCEED"}, string(args[2]))
}

func (nd raftHandlers) raftInfo(_ *clients.Session, _ [][]byte) resp.Value {
	info := nd.Replica.Info()
	leader := ""
	if info.Leader.Known {
		leader = members.FormatID(info.Leader.ID)
	}
	role := "none"
	for _, m := range info.Members {
		if m.ID == info.NodeID {
			role = members.RoleName(m.Role)
		}
	}
	text := resp.BulkString
	return resp.Map(
		text("node"), text(members.FormatID(info.NodeID)), text("cluster"), text(members.FormatID(info.GroupID)), text("role"), text(role),
		text("leader"), text(leader), text("term"), resp.Int(int64(info.Term)), text("applied"), resp.Int(int64(info.AppliedIndex)),
		text("log-first"), resp.Int(int64(info.FirstLogIndex)), text("log-last"), resp.Int(int64(info.LastLogIndex)),
		text("raft"), text(nd.Group.OwnAddresses.RaftAddress), text("client"), text(nd.Group.OwnAddresses.ClientAddress),
		text("warnings"), text(nd.ConfigWarnings()), text("key"), text(cmp.Or(string(nd.Replica.Key().State), "none")),
		text("advice"), text(nd.Group.Lifecycle.Advice()),
	)
}

// raftMembers runs RAFT MEMBERS. For other nodes these fields come from the last hello, and are -1
// if the node is unreachable:
//
//	applied      the applied index
//	heard-ms     the age of the hello
//	disk-us      how long the node recently took to save a batch of entries; 0 if it has saved few
//
// silent-ms is how long the node has been unreachable.
func (nd raftHandlers) raftMembers(_ *clients.Session, _ [][]byte) resp.Value {
	leader := nd.Replica.Leader()
	text := resp.BulkString
	var list []resp.Value
	for _, m := range nd.Group.AllMembers() {
		applied := int64(-1)
		age := int64(-1)
		disk := int64(-1)
		silent := int64(0)
		if m.NodeID == nd.Replica.ID() {
			applied = int64(nd.Replica.Applied())
			age = 0
			disk = nd.Replica.DiskTime().Microseconds()
		} else if h, ok := nd.Group.RecentStatus(m.NodeID); ok {
			applied = int64(h.AppliedIndex)
			age = h.Age.Milliseconds()
			disk = h.DiskSaveMicros
		} else {
			silent = nd.Group.Silence(m.NodeID).Milliseconds()
		}
		list = append(list, resp.Map(
			text("node"), text(members.FormatID(m.NodeID)), text("name"), text(m.Name), text("role"), text(members.RoleName(m.Role)),
			text("leader"), resp.Int(int64(boolNumber(leader.Known && leader.ID == m.NodeID))),
			text("raft"), text(m.RaftAddress), text("client"), text(m.ClientAddress), text("applied"), resp.Int(applied), text("heard-ms"),
			resp.Int(age), text("disk-us"), resp.Int(disk),
			text("silent-ms"), resp.Int(silent),
		))
	}
	return resp.Array(list...)
}

// raftHello runs RAFT HELLO. It returns the identity and state of this node, and records those of
// the caller.
func (nd raftHandlers) raftHello(s *clients.Session, args [][]byte) resp.Value {
	if members.IsKeyRequest(args[2:]) {
		return nd.Group.AnswerKeyRequest(args[2:])
	}
	return nd.Group.AnswerHello(args[2:], s.Peer().RemoteAddr)
}

func (nd raftHandlers) raftSyncClock(s *clients.Session, _ [][]byte) resp.Value {
	if !nd.Group.IsLeader() {
		return resp.Error("ERR only the leader can set the clock: see RAFT MEMBERS")
	}
	return s.RunOnPool(func() resp.Value {
		return membershipReply(nd.SyncClock())
	})
}

var errNoMember = resp.Error("ERR no member has that id, client address or name")

// membershipReply returns the reply to a membership change whose result is err.
func membershipReply(err error) resp.Value {
	switch {
	case err == nil:
		return resp.OK()
	case errors.Is(err, replica.ErrNotMember):
		return errNoMember
	case errors.Is(err, replica.ErrRemoved):
		return resp.Error("ERR that node was removed and cannot come back under its id: start it with an empty data directory")
	case errors.Is(err, replica.ErrLastVoter):
		return resp.Error("ERR the last voter cannot be removed")
	case errors.Is(err, replica.ErrNotVoter):
		return resp.Error("ERR that node is a learner and cannot lead: make it a voter with RAFT PROMOTE first")
	case errors.Is(err, members.ErrNoQuorum):
		return commit.ErrorReply(err)
	case errors.Is(err, context.DeadlineExceeded):
		return resp.Error("NOQUORUM no quorum of nodes agreed in time; look at RAFT MEMBERS before you ask again")
	case errors.Is(err, replica.ErrNotMoved):
		return resp.Error("ERR the leadership did not move in time; that node may lag or not be there")
	}
	return resp.Error("ERR " + words.OneLine(err.Error()))
}

// changeMembership runs a change of the membership on the pool, and then replies.
func (nd *Node) changeMembership(s *clients.Session, change func(ctx context.Context) error) resp.Value {
	return s.RunOnPool(func() resp.Value {
		ctx, cancel := context.WithTimeout(context.Background(), members.ChangeMax)
		defer cancel()
		return membershipReply(change(ctx))
	})
}

// raftAdd runs RAFT ADD. If the node is given as ID/PUBLIC-KEY, the reply is the group's key,
// sealed for that node. A further argument would change the arity, which scripts in the log can
// observe.
func (nd raftHandlers) raftAdd(s *clients.Session, args [][]byte) resp.Value {
	id, publicKey, wantsKey := strings.Cut(string(args[2]), "/")
	node, err := strconv.ParseUint(id, 16, 64)
	if err != nil || node == 0 {
		return resp.Error("ERR invalid node id")
	}
	m := sm.Member{NodeID: node, RaftAddress: string(args[3]), ClientAddress: string(args[4])}
	if len(args) > 5 {
		m.Name = string(args[5])
	}
	added := resp.OK()
	if wantsKey {
		sealed, err := nd.Group.SealKey(publicKey)
		if err != nil {
			return membershipReply(err)
		}
		added = resp.BulkString(sealed)
	}
	return s.RunOnPool(func() resp.Value {
		if err := nd.Group.Add(m); err != nil {
			return membershipReply(err)
		}
		return added
	})
}

func (nd raftHandlers) raftPromote(s *clients.Session, args [][]byte) resp.Value {
	node, ok := nd.Group.Lookup(string(args[2]))
	if !ok {
		return errNoMember
	}
	return nd.changeMembership(s, func(ctx context.Context) error { return nd.Group.Promote(ctx, node) })
}

// raftRemove runs RAFT REMOVE. Without FORCE it refuses to remove a member if too few of the
// remaining voters answer to form a quorum.
func (nd raftHandlers) raftRemove(s *clients.Session, args [][]byte) resp.Value {
	node, ok := nd.Group.Lifecycle.LookupRemovable(string(args[2]))
	force := len(args) == 4 && argv.Is(args[3], "FORCE")
	switch {
	case !ok:
		return errNoMember
	case len(args) == 4 && !force:
		return resp.Error("ERR syntax error")
	}
	switch reachable, voters := nd.Group.VotersWithout(node); {
	case voters == 0:
		return membershipReply(replica.ErrLastVoter)
	case !force && reachable < voters/2+1:
		return resp.Error("ERR of the " + strconv.Itoa(voters) + " voters that would be left only " + strconv.Itoa(reachable) +
			" answer: they could not write any more. Add FORCE if that is what you want")
	}
	return nd.changeMembership(s, func(ctx context.Context) error { return nd.removeMember(ctx, node) })
}

func (nd raftHandlers) removeMember(ctx context.Context, node uint64) error {
	if node == nd.Replica.Leader().ID && nd.SentinelPort.Load() != nil && nd.hasReachableSuccessor() {
		// The removal itself also replaces the leader, but cannot wait for its clients.
		handOver, cancel := context.WithTimeout(ctx, members.ChangeMax/3)
		defer cancel()
		_ = nd.Replica.TransferToAny(handOver)
	}
	return nd.Group.Remove(ctx, node)
}

func (nd raftHandlers) raftTransfer(s *clients.Session, args [][]byte) resp.Value {
	if len(args) == 3 {
		node, ok := nd.Group.Lookup(string(args[2]))
		if !ok {
			return errNoMember
		}
		return nd.transferWithin(s, 0, node)
	}
	return nd.transferWithin(s, 0, 0)
}

func (nd raftHandlers) raftSnapshot(s *clients.Session, _ [][]byte) resp.Value {
	return s.RunOnPool(func() resp.Value { return membershipReply(nd.Replica.Snapshot()) })
}

// raftHash runs RAFT HASH revision part bits.
func (nd raftHandlers) raftHash(s *clients.Session, args [][]byte) resp.Value {
	var numbers [3]uint64
	for i := range numbers {
		var ok bool
		if numbers[i], ok = argv.Uint(args[2+i]); !ok {
			return argv.ErrNotInteger
		}
	}
	part := mvcc.KeyPartition{Index: numbers[1], CountLog2: uint8(min(numbers[2], math.MaxUint8))}
	if !part.Valid() {
		return resp.Error("ERR there is no such part")
	}
	return s.RunOnPool(func() resp.Value {
		sum, err := nd.Group.PartHash(numbers[0], part, nil)
		if err != nil {
			return command.ErrorReply(err)
		}
		return resp.BulkString(members.FormatID(sum))
	})
}

// raftLoadHistory runs RAFT FIGURES seconds. It returns the load samples that this node recorded
// over that time.
func (nd raftHandlers) raftLoadHistory(_ *clients.Session, args [][]byte) resp.Value {
	seconds, ok := argv.Uint(args[2])
	if !ok {
		return argv.ErrNotInteger
	}
	return nd.loadHistory.Value(time.Duration(min(seconds, 1<<30)) * time.Second)
}

// raftPages runs RAFT PAGES.
func (nd raftHandlers) raftPages(s *clients.Session, args [][]byte) resp.Value {
	request, secure := bytes.Clone(args[2]), s.Peer().UsesTLS
	return s.RunOnPool(func() resp.Value { return nd.Importer.Pages(request, secure) })
}

// raftShard runs RAFT SHARD.
func (nd raftHandlers) raftShard(s *clients.Session, args [][]byte) resp.Value {
	copied := argv.Clone(args[2:])
	return nd.runOnShardWorker(s, func() resp.Value { return nd.Shards.Operate(copied) })
}

// raftShardCall runs RAFT SHARD-CALL.
func (nd raftHandlers) raftShardCall(s *clients.Session, args [][]byte) resp.Value {
	verb, request := string(args[2]), bytes.Clone(args[3])
	return nd.runOnShardWorker(s, func() resp.Value { return nd.Shards.HandleCall(verb, request) })
}

// runOnShardWorker is Session.RunOnPool for work that may wait for other shards.
func (nd raftHandlers) runOnShardWorker(s *clients.Session, work func() resp.Value) resp.Value {
	finish := s.Suspend()
	nd.Shards.Go(func() {
		v := work()
		finish(func() resp.Value { return v })
	})
	return resp.None
}
