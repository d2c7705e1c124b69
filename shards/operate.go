package shards

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// Syntax has the arguments of RAFT SHARD.
const Syntax = "LIST | ADD address | BALANCE | MOVE slots shard | STOP | REMOVE shard [FORCE] | FOLLOW address | FOLLOW NO ONE | REJOIN [address [address ...]] | ALONE"

var (
	errSyntax  = errors.New("syntax error: RAFT SHARD " + Syntax)
	errNoShard = errors.New("no shard has that id, or a member with that address: see RAFT SHARD LIST")
)

// Operate runs RAFT SHARD with the arguments behind these words. It blocks. Commands that concern the whole cluster run in the first shard.
func (c *Cluster) Operate(args [][]byte) resp.Value {
	var err error
	verb, t, relocated := strings.ToUpper(string(args[0])), c.machine.Slots(), false
	if verb == "ADD" && len(args) == 2 && t != nil && !t.Doubt {
		relocated, err = c.relocate(t, string(args[1]))
	}
	switch {
	case relocated:
	case verb == "LIST" && len(args) == 1:
		return c.list(t)
	case verb == "ALONE" && len(args) == 1:
		if !c.rejectClaims() {
			err = c.change(slot.Change{Op: slot.Alone}, nil)
		}
	case verb == "REJOIN":
		err = c.rejoin(args[1:])
	case t == nil || t.Doubt || t.Self == t.First():
		err = c.operate(args)
	default:
		_, err = c.ask(t.First(), longMax, "OPERATE", question{Args: args})
	}
	if err != nil {
		return ErrorReply(err)
	}
	return resp.OK()
}

func (c *Cluster) operate(args [][]byte) error {
	c.operating.Lock()
	defer c.operating.Unlock()
	if c.o.Writer.AwaitReadIndex() != nil {
		return errNoQuorum
	}
	// says reports whether the arguments are these words; "" stands for any.
	says := func(words ...string) bool {
		return slices.EqualFunc(words, args, func(w string, a []byte) bool { return w == "" || strings.EqualFold(w, string(a)) })
	}
	switch t := c.machine.Slots(); {
	case t != nil && t.Self == t.First() && says("REMOVE", "", "FORCE"):
		return c.forget(t, string(args[1]))
	case t != nil && t.Doubt:
		return slot.ErrDoubt
	case says("ADD", ""):
		return c.add(t, string(args[1]))
	case t == nil:
		return slot.ErrAlone
	case says("BALANCE"):
		return c.balance(t)
	case says("MOVE", "", ""):
		return c.move(t, args[1], string(args[2]))
	case says("STOP"):
		return c.stop(t)
	case says("REMOVE", ""):
		return c.remove(t, string(args[1]))
	case says("FOLLOW", "NO", "ONE"):
		return c.tellToFollow(t, make([]master, len(t.Shards)))
	case says("FOLLOW", ""):
		return c.follow(t, string(args[1]))
	}
	return errSyntax
}

// find returns the shard that an operator names by its id, or by the address of a member.
func (c *Cluster) find(t *slot.Table, name string) (uint64, error) {
	for _, s := range t.Shards {
		if members.FormatID(s.ID) == name || slices.Contains(c.addresses(t, s.ID), name) {
			return s.ID, nil
		}
	}
	return 0, errNoShard
}

// add makes the group at an address a shard. If it fails halfway, the same command finishes it.
func (c *Cluster) add(t *slot.Table, address string) error {
	l, err := c.dial(c.life, address, "")
	if err != nil {
		return atAddress(address, err)
	}
	defer l.close()
	q := question{Sure: true}
	if t != nil {
		q.Cluster = t.Cluster
	}
	a, err := l.ask(askMax, "FIT", &q)
	switch {
	case err != nil:
		return atAddress(address, err)
	case a.Hello.ID == c.o.Group().ID:
		return errors.New(address + " is a member of the first shard: start a new group, without --join")
	case a.Hello.Table != nil && t != nil && t.Stays(a.Hello.Table.Self):
		return c.noteFound(t, address, a.Hello)
	case a.Hello.Table != nil:
		return errors.New(address + " is leaving this cluster, or has left it: RAFT SHARD STOP keeps it, and RAFT SHARD ALONE there makes it a new group")
	case t == nil:
		if err := c.found(); err != nil {
			return err
		}
	}
	return c.admit(l, address, a.Hello)
}

func atAddress(address string, err error) error {
	text := strings.TrimPrefix(err.Error(), "ERR ")
	if strings.HasPrefix(text, "NOAUTH") || strings.HasPrefix(text, "WRONGPASS") {
		text += " The first shard logs in there with masteruser and masterauth."
	}
	return errors.New("ERR " + address + ": " + text)
}

// found makes this group the first shard. The cluster gets a new key.
func (c *Cluster) found() error {
	if err := c.unfit(true); err != nil {
		return err
	}
	for reply := usersChanged; reply == usersChanged; {
		var err error
		_, serial := c.usersSerial()
		if reply, err = c.o.Writer.Ask([][]byte{[]byte(command.ChangeUsers), serial, []byte(keyspace.ShardsUser), []byte(rand.Text())}); err != nil {
			return err
		}
	}
	own := c.o.Group()
	return c.change(slot.Change{Op: slot.Found, Shard: own.ID, Addresses: own.addresses()}, nil)
}

func (c *Cluster) admit(l *line, address string, h *Hello) error {
	c.withPeer(h.ID, func(p *peer) { p.asking = true }) // it does not know the key of the shards yet, and would log a wrong password
	defer c.withPeer(h.ID, func(p *peer) { p.asking = false })
	common, err := c.ownCommon()
	if err == nil {
		err = c.change(slot.Change{Op: slot.List, Shard: h.ID, Addresses: h.addresses()}, nil)
	}
	if err != nil {
		return err
	}
	join := slot.Change{Op: slot.Join, Shard: h.ID, Table: c.machine.Slots()}
	if _, err := l.ask(askMax, "JOIN", &question{Change: &join, Data: common.encoded}); err != nil {
		return atAddress(address, fmt.Errorf("%w; repeat the command, or undo it with RAFT SHARD REMOVE and FORCE", err))
	}
	c.o.Log.Info("A group has joined this cluster as a shard", "shard", members.FormatID(h.ID), "address", address)
	_, _ = c.greet(h.ID, true) // so that the next CLUSTER NODES has its members
	c.announce()
	return nil
}

// announce has the shards that answer learn this one's table now, and not within a second.
func (c *Cluster) announce() {
	if t := c.machine.Slots(); t != nil {
		_ = each(t, func(_ int, id uint64) (err error) {
			if _, fresh := c.lastHello(id); fresh && id != t.Self {
				_, err = c.ask(id, helloMax, "LOOK", question{})
			}
			return err
		})
	}
}

func (c *Cluster) move(t *slot.Table, text []byte, to string) error {
	want := slot.Change{Op: slot.Want}
	if err := want.Slots.UnmarshalText(text); err != nil {
		return err
	}
	id, err := c.find(t, to)
	if err != nil {
		return err
	}
	if !t.Stays(id) {
		return errors.New("that shard is leaving the cluster")
	}
	_, err = c.changeAt(id, want)
	return err
}

// stop ends all moves. Shards that were leaving stay.
func (c *Cluster) stop(t *slot.Table) error {
	for _, s := range t.Shards {
		if !s.Leaving {
			continue
		}
		if err := c.change(slot.Change{Op: slot.List, Shard: s.ID}, nil); err != nil {
			return err
		}
	}
	c.announce()
	return c.changeAll(t, slot.Change{Op: slot.Stop}, 0)
}

// changeAll proposes a change in all shards but one, and learns their tables.
func (c *Cluster) changeAll(t *slot.Table, change slot.Change, but uint64) error {
	return each(t, func(_ int, id uint64) error {
		if id == but {
			return nil
		}
		other, err := c.changeAt(id, change)
		if err != nil {
			return err
		}
		return c.learn(other)
	})
}

// remove marks a shard as leaving. drain does the rest.
func (c *Cluster) remove(t *slot.Table, name string) error {
	id, err := c.find(t, name)
	if err == nil {
		err = c.change(slot.Change{Op: slot.Leave, Shard: id}, nil)
	}
	if err == nil {
		c.announce()
	}
	return err
}

// list runs RAFT SHARD LIST. It asks all shards anew, except those that would keep it waiting.
func (c *Cluster) list(t *slot.Table) resp.Value {
	if t == nil {
		return resp.Array()
	}
	rows, text := make([]resp.Value, len(t.Shards)), resp.BulkString
	_ = each(t, func(i int, id uint64) error {
		h, err := (*Hello)(nil), errors.New("no member answers")
		if t.Doubt || id == t.Self || !c.silent(id) {
			h, err = c.greet(id, false)
		}
		state, leader, copying := "silent", "", ""
		if err != nil {
			h = &Hello{Table: &slot.Table{Spans: t.Spans}, Keys: -1, Bytes: -1, Fault: err.Error()}
		} else {
			state = stateOf(h, t.Stays(id))
		}
		if h.Led && len(h.Nodes) > 0 {
			leader = h.Nodes[0].address()
		}
		if in := h.Table.In; in != nil {
			copying = fmt.Sprintf("%s from %s, %d pages so far", in.Slots, members.FormatID(in.Other), in.Pages)
		}
		rows[i] = resp.Map(
			text("shard"), text(members.FormatID(id)), text("state"), text(state), text("leader"), text(leader),
			text("members"), text(strings.Join(t.Shards[i].Addresses, " ")), text("slots"), text(h.Table.Spans.Of(id).String()),
			text("keys"), resp.Int(h.Keys), text("bytes"), resp.Int(h.Bytes), text("wanted"), text(h.Table.Wanted.String()),
			text("copying"), text(copying), text("lost"), text(h.Table.Lost.String()), text("follows"), text(h.Follows), text("fault"), text(h.Fault),
			text("epochs"), resp.Int(epochs(h.Table.Spans, id)),
		)
		return nil
	})
	return resp.Array(rows...)
}

// epochs returns the sum of the epochs of a shard's slots. It is higher when one of them has been away and come back.
func epochs(spans slot.Spans, id uint64) (sum int64) {
	for first, s := range spans.All() {
		if s.Owner == id {
			sum += int64(s.Last-first+1) * int64(s.Epoch)
		}
	}
	return sum
}

func stateOf(h *Hello, stays bool) string {
	switch t := h.Table; {
	case t.Doubt:
		return "restored"
	case !h.Led:
		return "leaderless"
	case !stays:
		return "leaving"
	case t.In != nil || t.Out != nil || !t.Wanted.Empty() || !t.Stale.Empty():
		return "moving"
	}
	return "ok"
}
