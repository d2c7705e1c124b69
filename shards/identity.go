package shards

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// An address does not identify a shard. Its members may get other addresses, and a restored group
// may take its place while the old one still has its disks. So each question names the group that
// sends it and the group that it is meant for, and the tables record which group each shard is.

// startupCheckMax is how long a starting node tries to reach another shard.
const startupCheckMax = silentMax

var errReplaced = errors.New("a restored group has replaced the group that asks")

// recordsIdentities reports whether this group's log keeps slot.Identity.
func (c *Cluster) recordsIdentities() bool {
	return c.machine.Semantics() >= uint64(keyspace.SemanticsOfRelease4)
}

// expected returns the identity that another shard must present. A newer one may be known from the
// shard's last Hello before this group's log has it.
func (c *Cluster) expected(t *slot.Table, id uint64) slot.Identity {
	want := t.IdentityOf(id)
	if h, _ := c.lastHello(id); h.Table != nil && !h.Table.Doubt && h.identity().Generation > want.Generation {
		return h.identity()
	}
	return want
}

// identity needs a Hello with a table.
func (h *Hello) identity() slot.Identity { return h.Table.OwnIdentity(h.ID) }

// IsMeant reports whether this node belongs to the group for which a request is meant. A restored
// group always does: it serves no slots, and other restored shards have to reach it.
func (c *Cluster) IsMeant(t *slot.Table, want slot.Identity) bool {
	return want.Generation == 0 || t.Doubt || !want.Excludes(t.OwnIdentity(c.o.Group().ID))
}

// fromReplacedGroup reports whether a question must be refused for its sender. A replaced group may
// only learn of its replacement, or rejoin. Release 0.3.0 does not name its group.
func fromReplacedGroup(t *slot.Table, verb string, q *question) bool {
	rejoins := verb == "CHANGE" && q.Change != nil && (q.Change.Op == slot.Fence || q.Change.Op == slot.Locate)
	return verb != "HELLO" && !rejoins && q.Sender.Group != 0 && t.IdentityOf(q.From).Excludes(q.Sender)
}

// CheckStanding returns when this node knows whether its group was replaced or removed while the
// node was down. The node must not serve clients before. If no other shard answers within
// startupCheckMax, the node serves anyway, as one shard's outage must not stop the others.
func (c *Cluster) CheckStanding() {
	c.answering.Store(true) // shards that start together ask each other
	started := time.Now()
	for end := started.Add(startupCheckMax); c.life.Err() == nil; c.rest(retryEvery) {
		t := c.machine.Slots()
		if t == nil || t.Doubt || len(t.Shards) == 1 && t.First() == t.Self {
			return
		}
		c.within(end, func() {
			_ = each(t, func(_ int, id uint64) error {
				if id == t.Self {
					return nil
				}
				return c.surveyOne(id, true)
			})
		})
		answered, err := c.applyStanding(t, started)
		if err == nil && answered {
			return
		}
		if err == nil && time.Now().After(end) {
			c.o.Log.Warn("No other shard answers, so this shard serves its slots without knowing whether a restored group has replaced it")
			return
		}
	}
}

// applyStanding puts into the log what the answers since a moment say about this group.
func (c *Cluster) applyStanding(t *slot.Table, since time.Time) (answered bool, err error) {
	for _, s := range t.Shards {
		var h Hello
		c.withPeer(s.ID, func(p *peer) {
			if !p.heard.Before(since) {
				h = p.hello
			}
		})
		if h.Table == nil {
			continue
		}
		if answered = true; c.isReplaced(t, h.Table) || h.Table.Shard(t.Self) == nil {
			err = cmp.Or(err, c.learn(h.Table))
		}
	}
	return answered, err
}

// within runs work on a goroutine of its own, and waits for it until a deadline at most.
func (c *Cluster) within(deadline time.Time, work func()) {
	ctx, cancel := context.WithDeadline(c.life, deadline)
	defer cancel()
	c.Go(func() {
		defer cancel()
		work()
	})
	<-ctx.Done()
}

// isReplaced reports whether another table records a later group of this shard.
func (c *Cluster) isReplaced(t, other *slot.Table) bool {
	recorded := other.IdentityOf(t.Self)
	return recorded.Generation > 0 && recorded.Excludes(t.OwnIdentity(c.o.Group().ID))
}

// retire stops this group from serving. Like a restored group, it keeps its keys.
func (c *Cluster) retire(by *slot.Shard) error {
	err := c.change(slot.Change{Op: slot.Doubt}, nil)
	if err == nil {
		c.o.Log.Error("A restored group has replaced this shard. This group serves no slots: stop it for good",
			"group", members.FormatID(by.Group), "addresses", by.Addresses)
	}
	return err
}

// noteSender remembers where the shard that asks says that its members are. A node that starts asks
// with Sure. It is greeted before it gets the answer, so that clients are sent there once it serves.
func (c *Cluster) noteSender(t *slot.Table, q *question) {
	if len(q.Addresses) == 0 || q.From == t.Self || t.Shard(q.From) == nil || c.expected(t, q.From).Excludes(q.Sender) {
		return
	}
	missed := false
	c.withPeer(q.From, func(p *peer) {
		// Without a recorded identity, only the last answer tells which group the shard is.
		if h := &p.hello; h.Table == nil || h.Table.Doubt || h.ID == q.Sender.Group || q.Sender.Generation > 0 {
			p.announced, missed = q.Addresses, p.failed
		}
	})
	if missed && q.Sure {
		c.within(time.Now().Add(jobEvery), func() { _, _ = c.greet(q.From, false) })
	}
}

// rumoredAddresses returns where a shard that does not answer may be now, according to itself and
// to the other shards. It needs the lock.
func (c *Cluster) rumoredAddresses(id uint64) []string {
	var list []string
	for _, p := range c.peers {
		if t := p.hello.Table; t != nil && !t.Doubt && t.Shard(id) != nil {
			list = append(list, t.Shard(id).Addresses...)
		}
	}
	slices.Sort(list)
	return slices.Concat(c.peers[id].announced, slices.Compact(list))
}

// relocate serves RAFT SHARD ADD with the new address of a shard that does not answer at its old
// ones. It reports false if the address is not that of such a shard. It needs no third shard.
func (c *Cluster) relocate(t *slot.Table, address string) (done bool, err error) {
	missing := func(s slot.Shard) (is bool) {
		c.withPeer(s.ID, func(p *peer) { is = s.ID != t.Self && (p.failed || time.Since(p.heard) > helloEvery+helloMax) })
		return is
	}
	if !slices.ContainsFunc(t.Shards, missing) { // a new group would log the key of the shards as a wrong password
		return false, nil
	}
	a, _, err := c.askAt(address, askMax, "HELLO", &question{Cluster: t.Cluster, Sure: true})
	if err != nil || a.Hello.Table == nil || a.Hello.Table.Self == t.Self || !t.Stays(a.Hello.Table.Self) {
		return false, nil
	}
	return true, c.noteFound(t, address, a.Hello)
}

// noteFound records the addresses of a shard of this cluster that an operator has pointed at.
func (c *Cluster) noteFound(t *slot.Table, address string, h *Hello) error {
	id := h.Table.Self
	now, err := c.greet(id, true)
	switch {
	case h.Table.Doubt || c.expected(t, id).Excludes(h.identity()) || err == nil && now.ID != h.ID && !now.Table.Doubt:
		return errors.New(address + " was restored from a backup of a shard, or was replaced by one: see RAFT SHARD REJOIN")
	case err == nil && now.ID == h.ID:
		return nil
	}
	if err := c.locate(h); err != nil {
		return err
	}
	_, err = c.greet(id, true)
	return err
}

// identifyRejoiner completes the Locate of a group that rejoins with release 0.3.0. Without an
// identity it would be taken for a group that the recorded one has replaced.
func (c *Cluster) identifyRejoiner(t *slot.Table, change *slot.Change) error {
	recorded := t.IdentityOf(change.Shard)
	if change.Op != slot.Locate || change.Generation > 0 || recorded.Generation == 0 {
		return nil
	}
	err := errNoShard
	for _, address := range change.Addresses {
		var a *answer
		if a, _, err = c.askAt(address, helloMax, "HELLO", &question{Cluster: t.Cluster, To: change.Shard}); err == nil {
			if a.Hello.ID != recorded.Group {
				change.Identity = slot.Identity{Group: a.Hello.ID, Generation: recorded.Generation + 1}
			}
			return nil
		}
	}
	return err
}
