package shards

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/router"
)

// Syntax has the arguments of RAFT SHARD.
const Syntax = "LIST | ADD address | BALANCE | MOVE slots shard | STOP | REMOVE shard [FORCE] | FOLLOW address | FOLLOW NO ONE | REJOIN " +
	"[address [address ...]] | ALONE"

var (
	errSyntax  = errors.New("syntax error: RAFT SHARD " + Syntax)
	errNoShard = errors.New("no shard has that id, or a member with that address: see RAFT SHARD LIST")
)

// Operate runs RAFT SHARD with the arguments after these two words. It blocks. Commands that
// concern the whole cluster run in the first shard.
func (c *Cluster) Operate(args [][]byte) resp.Value {
	var err error
	verb := strings.ToUpper(string(args[0]))
	t := c.machine.Slots()
	relocated := false
	if verb == "ADD" && len(args) == 2 && t != nil && !t.Suspended {
		relocated, err = c.relocate(t, string(args[1]))
	}
	switch {
	case relocated:
	case verb == "LIST" && len(args) == 1:
		return c.list(t)
	case verb == "ALONE" && len(args) == 1:
		if !c.rejectClaims() {
			err = c.change(slot.Change{Op: slot.Detach}, nil)
		}
	case verb == "REJOIN":
		err = c.rejoin(args[1:])
	case t == nil || t.Suspended || t.Self == t.First():
		err = c.operate(args)
	default:
		_, err = c.call(t.First(), longCallTimeout, "OPERATE", peerRequest{Args: args})
	}
	if err != nil {
		return ErrorReply(err)
	}
	return resp.OK()
}

func (c *Cluster) operate(args [][]byte) error {
	c.operatorCommandMu.Lock()
	defer c.operatorCommandMu.Unlock()
	if c.o.Writer.AwaitReadIndex() != nil {
		return errNoQuorum
	}
	err := c.runOperation(args)
	if err != nil && strings.Contains(err.Error(), router.NotApplied) { // that holds only for one step in one shard
		return errors.New(string(router.PartlyApplied(ErrorReply(err), "the command may have been applied in part, so repeat it").Text()))
	}
	return err
}

func (c *Cluster) runOperation(args [][]byte) error {
	// argsAre reports whether the arguments are these words; "" matches any word.
	argsAre := func(words ...string) bool {
		return slices.EqualFunc(words, args, func(w string, a []byte) bool { return w == "" || strings.EqualFold(w, string(a)) })
	}
	switch t := c.machine.Slots(); {
	case t != nil && t.Self == t.First() && argsAre("REMOVE", "", "FORCE"):
		return c.forceRemove(t, string(args[1]))
	case t != nil && t.Suspended:
		return slot.ErrSuspended
	case argsAre("ADD", ""):
		return c.add(t, string(args[1]))
	case t == nil:
		return slot.ErrNotShard
	case argsAre("BALANCE"):
		return c.balance(t)
	case argsAre("MOVE", "", ""):
		return c.move(t, args[1], string(args[2]))
	case argsAre("STOP"):
		return c.stopMoves(t)
	case argsAre("REMOVE", ""):
		return c.remove(t, string(args[1]))
	case argsAre("FOLLOW", "NO", "ONE"):
		return c.setSources(t, make([]redisClusterMaster, len(t.Shards)))
	case argsAre("FOLLOW", ""):
		return c.replicateCluster(t, string(args[1]))
	}
	return errSyntax
}

// findShard returns the shard that an operator names by its id, or by the address of a member.
func (c *Cluster) findShard(t *slot.Table, name string) (uint64, error) {
	for _, s := range t.Shards {
		if members.FormatID(s.ID) == name || slices.Contains(c.addresses(t, s.ID), name) {
			return s.ID, nil
		}
	}
	return 0, errNoShard
}

// add makes the group at an address a shard. If it fails halfway, the same command finishes it.
func (c *Cluster) add(t *slot.Table, address string) error {
	l, err := c.dial(c.ctx, address, "")
	if err != nil {
		return atAddress(address, err)
	}
	defer l.close()
	q := peerRequest{Linearizable: true}
	if t != nil {
		q.Cluster = t.Cluster
	}
	a, err := l.call(callTimeout, "FIT", &q)
	switch {
	case err != nil:
		return atAddress(address, err)
	case a.Hello.ID == c.o.DescribeGroup().ID:
		return errors.New(address + " is a member of the first shard: start a new group, without --join")
	case a.Hello.Table != nil && t != nil && t.IsActive(a.Hello.Table.Self):
		return c.recordLocation(t, address, a.Hello)
	case a.Hello.Table != nil:
		return errors.New(address +
			" is leaving this cluster, or has left it: RAFT SHARD STOP keeps it, and RAFT SHARD ALONE there makes it a new group")
	}
	databases, err := c.databasesToDivide(t, a.Hello)
	if err == nil && t == nil {
		err = c.createCluster(databases)
	}
	if err != nil {
		return err
	}
	return c.admit(l, address, a.Hello)
}

// databasesToDivide returns the list of the cluster, or shard-databases if there is no cluster yet.
// It fails if this group or the joining one would ignore the list.
func (c *Cluster) databasesToDivide(t *slot.Table, joining *ShardStatus) (databases []uint32, err error) {
	own, err := c.ownCommon() // this node's configuration may lag behind the log
	if t != nil {
		databases = t.DividedDatabases
	} else if i := slices.IndexFunc(own.directives, func(p [2]string) bool { return p[0] == "shard-databases" }); i >= 0 {
		databases = slot.ParseDatabases(own.directives[i][1])
	}
	if len(databases) > 0 && min(c.machine.Semantics(), joining.Semantics) < uint64(keyspace.SemanticsOfWholeDatabases) {
		return nil, errors.New("shard-databases needs release 0.9.0 or later on all members of both groups")
	}
	return databases, err
}

func atAddress(address string, err error) error {
	text := strings.TrimPrefix(err.Error(), "ERR ")
	if strings.HasPrefix(text, "NOAUTH") || strings.HasPrefix(text, "WRONGPASS") {
		text += " The first shard logs in there with join-user and join-password (by default masteruser and masterauth)."
	}
	return errors.New("ERR " + address + ": " + text)
}

// createCluster makes this group the first shard. The cluster gets a new key.
func (c *Cluster) createCluster(databases []uint32) error {
	if err := c.checkEligible(true); err != nil {
		return err
	}
	for reply := usersConflictReply; reply == usersConflictReply; {
		var err error
		_, serial := c.usersSerial()
		if reply, err = c.o.Writer.Ask([][]byte{[]byte(command.ChangeUsers), serial, []byte(keyspace.ShardsUser),
			[]byte(rand.Text())}); err != nil {
			return err
		}
	}
	own := c.o.DescribeGroup()
	return c.change(slot.Change{Op: slot.CreateCluster, Shard: own.ID, Addresses: own.addresses(), Databases: databases}, nil)
}

func (c *Cluster) admit(l *peerConn, address string, h *ShardStatus) error {
	// it does not know the key of the shards yet, and would log a wrong password
	c.withPeer(h.ID, func(p *peerShard) { p.pollInFlight = true })
	defer c.withPeer(h.ID, func(p *peerShard) { p.pollInFlight = false })
	common, err := c.ownCommon()
	if err == nil {
		err = c.change(slot.Change{Op: slot.AddShard, Shard: h.ID, Addresses: h.addresses()}, nil)
	}
	if err != nil {
		return err
	}
	join := slot.Change{Op: slot.JoinCluster, Shard: h.ID, Table: c.machine.Slots()}
	if _, err := l.call(callTimeout, "JOIN", &peerRequest{Change: &join, Data: common.encoded}); err != nil {
		return atAddress(address, fmt.Errorf("%w; repeat the command, or undo it with RAFT SHARD REMOVE and FORCE", err))
	}
	c.o.Log.Info("A group has joined this cluster as a shard", "shard", members.FormatID(h.ID), "address", address)
	_, _ = c.fetchHello(h.ID, true) // so that the next CLUSTER NODES has its members
	c.announce()
	return nil
}

// announce makes the responsive shards fetch this shard's table now, instead of within a second.
func (c *Cluster) announce() {
	if t := c.machine.Slots(); t != nil {
		_ = forEachShard(t, func(_ int, id uint64) (err error) {
			if _, fresh := c.lastHello(id); fresh && id != t.Self {
				_, err = c.call(id, helloTimeout, "LOOK", peerRequest{})
			}
			return err
		})
	}
}

func (c *Cluster) move(t *slot.Table, text []byte, to string) error {
	want := slot.Change{Op: slot.RequestSlots}
	if err := want.Slots.UnmarshalText(text); err != nil {
		return err
	}
	id, err := c.findShard(t, to)
	if err != nil {
		return err
	}
	if !t.IsActive(id) {
		return errors.New("that shard is leaving the cluster")
	}
	_, err = c.changeAt(id, want)
	return err
}

// stopMoves cancels all moves. Shards that were leaving stay in the cluster.
func (c *Cluster) stopMoves(t *slot.Table) error {
	for _, s := range t.Shards {
		if !s.Leaving {
			continue
		}
		if err := c.change(slot.Change{Op: slot.AddShard, Shard: s.ID}, nil); err != nil {
			return err
		}
	}
	c.announce()
	return c.changeAll(t, slot.Change{Op: slot.StopMoves}, 0)
}

// changeAll proposes a change in all shards but one, and learns their tables.
func (c *Cluster) changeAll(t *slot.Table, change slot.Change, except uint64) error {
	return forEachShard(t, func(_ int, id uint64) error {
		if id == except {
			return nil
		}
		other, err := c.changeAt(id, change)
		if err != nil {
			return err
		}
		return c.mergeTable(other)
	})
}

// remove marks a shard as leaving. drain does the rest.
func (c *Cluster) remove(t *slot.Table, name string) error {
	id, err := c.findShard(t, name)
	if err == nil {
		err = c.change(slot.Change{Op: slot.MarkLeaving, Shard: id}, nil)
	}
	if err == nil {
		c.announce()
	}
	return err
}

// list runs RAFT SHARD LIST. It fetches a fresh ShardStatus from all shards except the silent ones.
func (c *Cluster) list(t *slot.Table) resp.Value {
	if t == nil {
		return resp.Array()
	}
	rows, text := make([]resp.Value, len(t.Shards)), resp.BulkString
	_ = forEachShard(t, func(i int, id uint64) error {
		h, err := (*ShardStatus)(nil), errSilent
		if t.Suspended || id == t.Self || !c.isSilent(id) {
			h, err = c.fetchHello(id, false)
		}
		state := "silent"
		leader := ""
		copying := ""
		if err != nil {
			h = &ShardStatus{Table: &slot.Table{Spans: t.Spans}, Keys: -1, Bytes: -1, LastError: err.Error()}
		} else {
			state = stateOf(h, t.IsActive(id))
		}
		if h.HasLeader && len(h.Nodes) > 0 {
			leader = h.Nodes[0].address()
		}
		if in := h.Table.Import; in != nil {
			copying = fmt.Sprintf("%s from %s, %d pages so far", in.Slots, members.FormatID(in.Peer), in.Pages)
		}
		progress, lag := "", int64(-1)
		if wanted := h.Table.Wanted.Len(); wanted > 0 && h.MoveTotal >= wanted {
			progress = fmt.Sprintf("%d of %d slots", h.MoveTotal-wanted, h.MoveTotal)
		}
		if h.LinkState != "" {
			lag = h.LagMillis
		}
		voters, votersUp := h.countVoters()
		rows[i] = resp.Map(
			text("shard"), text(members.FormatID(id)), text("state"), text(state), text("leader"), text(leader),
			text("members"), text(strings.Join(t.Shards[i].Addresses, " ")), text("slots"), text(h.Table.Spans.Of(id).String()),
			text("keys"), resp.Int(h.Keys), text("bytes"), resp.Int(h.Bytes), text("wanted"), text(h.Table.Wanted.String()),
			text("copying"), text(copying), text("lost"), text(h.Table.Lost.String()), text("follows"), text(h.ReplicaOf), text("fault"),
			text(h.LastError),
			text("epochs"), resp.Int(epochs(h.Table.Spans, id)),
			text("progress"), text(progress), text("link"), text(h.LinkState), text("lag-ms"), resp.Int(lag),
			text("alarms"), health.AlarmsReply(h.Alarms), text("databases"), text(slot.FormatDatabases(t.DividedDatabases)),
			text("voters"), resp.Int(voters), text("voters-up"), resp.Int(votersUp),
		)
		return nil
	})
	return resp.Array(rows...)
}

// epochs returns the sum of the epochs of a shard's slots. It is higher when one of them has been
// away and come back.
func epochs(spans slot.Spans, id uint64) (sum int64) {
	for first, s := range spans.All() {
		if s.Owner == id {
			sum += int64(s.Last-first+1) * int64(s.Epoch)
		}
	}
	return sum
}

func stateOf(h *ShardStatus, stays bool) string {
	switch t := h.Table; {
	case t.Suspended:
		return "restored"
	case !h.HasLeader:
		return "leaderless"
	case !stays:
		return "leaving"
	case t.Import != nil || t.Handoff != nil || !t.Wanted.Empty() || !t.Stale.Empty():
		return "moving"
	}
	return "ok"
}
