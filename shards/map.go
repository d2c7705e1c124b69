package shards

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/shards/slot"
)

const (
	helloEvery = time.Second
	silentMax  = 5 * time.Second // after which a shard is shown as failing
)

// Node is a member of a shard.
type Node struct {
	ID      uint64 `json:"id"`
	Host    string `json:"host"`
	Port    int    `json:"port"`  // that members use; with tls-cluster it speaks TLS
	Plain   int    `json:"plain"` // for clients without TLS
	Bus     int    `json:"bus"`   // of Raft
	Up      bool   `json:"up"`
	Votes   bool   `json:"votes"`
	Applied uint64 `json:"applied"`
	Heard   int64  `json:"heard"` // when it last answered, by the wall clock in milliseconds; 0: never, or it is the node that tells
	Self    bool   `json:"-"`
}

// PortFor returns the port for a client with or without TLS.
func (n *Node) PortFor(secure bool) int {
	if secure {
		return n.Port
	}
	return n.Plain
}

func (n *Node) address() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port)) }

// Group is a Raft group as one of its members sees it.
type Group struct {
	ID    uint64 `json:"id"` // a restored shard keeps its id, and has another group
	Term  uint64 `json:"term"`
	Led   bool   `json:"led"`   // a leader is known
	Nodes []Node `json:"nodes"` // the leader first, and members that do not answer last
}

func (g *Group) addresses() (list []string) {
	for i := range g.Nodes {
		if g.Nodes[i].Port != 0 {
			list = append(list, g.Nodes[i].address())
		}
	}
	return list
}

// Hello is what a node says of its shard.
type Hello struct {
	Group
	Table     *slot.Table `json:"table"` // nil if the asking node has it already
	Seal      uint64      `json:"seal"`  // hash of the table
	Common    uint64      `json:"common"`
	Semantics uint64      `json:"semantics"`
	Revision  uint64      `json:"revision"` // not older than the table
	Now       int64       `json:"now"`      // the estimate of log time
	Keys      int64       `json:"keys"`
	Bytes     int64       `json:"bytes"` // of memory
	Follows   string      `json:"follows"`
	Fault     string      `json:"fault"`
}

// peer is what this node knows of another shard.
type peer struct {
	hello  Hello
	heard  time.Time // when the question for hello was asked
	asked  time.Time
	known  time.Time // since when this node asks it
	asking bool
	failed bool   // the last question of survey had no answer
	best   string // the address to try first
	outbox outbox

	led       time.Time // when it last answered and had a leader
	announced []string  // where it last said that its members are
	strangers []string  // addresses at which other groups have answered since its last answer; never changed in place
}

// sealed is the table whose hash was computed last.
type sealed struct {
	table *slot.Table
	seal  uint64
}

// withPeer calls f with the lock held.
func (c *Cluster) withPeer(id uint64, f func(*peer)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.peers[id] == nil {
		c.peers[id] = &peer{known: time.Now()}
	}
	f(c.peers[id])
}

// lastHello returns what a shard said last, and whether that was a short time ago.
func (c *Cluster) lastHello(id uint64) (h Hello, fresh bool) {
	c.withPeer(id, func(p *peer) { h, fresh = p.hello, time.Since(p.heard) < silentMax })
	return h, fresh
}

// silent reports whether another shard has been asked in vain for some time.
func (c *Cluster) silent(id uint64) (is bool) {
	c.withPeer(id, func(p *peer) { is = p.failed && min(time.Since(p.heard), time.Since(p.known)) > silentMax })
	return is
}

// down reports whether another shard has been silent or without a leader for some time.
func (c *Cluster) down(id uint64) (is bool) {
	c.withPeer(id, func(p *peer) {
		unserved := p.failed || p.hello.Table != nil && (!p.hello.Led || p.hello.Table.Doubt)
		is = unserved && min(time.Since(p.led), time.Since(p.known)) > silentMax
	})
	return is
}

// Trouble returns why some slots of the cluster are not served, or "".
func (c *Cluster) Trouble() string {
	t := c.machine.Slots()
	switch {
	case t == nil:
		if reply := c.Claimed(); reply != nil {
			return strings.TrimPrefix(string(reply.Text()), "CLUSTERDOWN ")
		}
		return ""
	case t.Doubt:
		return slot.ErrDoubt.Error()
	case !t.Lost.Empty():
		return "this shard got slots after its backup was made, and their keys are lost: see RAFT SHARD LIST"
	}
	for _, s := range t.Shards {
		if s.ID != t.Self && c.silent(s.ID) {
			return "no member of shard " + members.FormatID(s.ID) + " answers: see RAFT SHARD LIST"
		}
	}
	return ""
}

func (c *Cluster) forgetPeers(old, t *slot.Table) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t != nil {
		c.claimed.Store(nil)
	}
	maps.DeleteFunc(c.peers, func(id uint64, _ *peer) bool {
		return old == nil || t == nil || old.Cluster != t.Cluster || t.Shard(id) == nil
	})
	for id, p := range c.peers {
		if now := t.IdentityOf(id); now != old.IdentityOf(id) && now.Group != p.hello.ID { // all of that was about the replaced group
			*p = peer{known: time.Now(), asking: p.asking, outbox: p.outbox}
		}
	}
	c.mergeKnown()
}

// mergeKnown needs the lock.
func (c *Cluster) mergeKnown() {
	before := c.known
	defer func() {
		if !slices.Equal(before, c.known) {
			c.mapVersion.Add(1)
		}
	}()
	c.known = nil
	for _, p := range c.peers {
		if t := p.hello.Table; t != nil && c.known == nil {
			c.known = t.Spans
		} else if t != nil {
			c.known = c.known.Merge(t.Spans)
		}
	}
}

// hello describes this shard to a node that has the table with that seal.
func (c *Cluster) hello(have uint64) (*Hello, error) {
	h := &Hello{Group: c.o.Group(), Table: c.machine.Slots(), Semantics: c.machine.Semantics(), Now: c.o.Clock.Estimate()}
	if h.Table != nil && h.Table.Self == h.Table.First() {
		now, err := c.ownCommon()
		if err != nil {
			return nil, err
		}
		h.Common = now.hash
	}
	if h.Seal = c.seal(h.Table); h.Seal == have {
		h.Table = nil
	}
	if f := c.machine.Followed(); f.Active() {
		h.Follows = f.Source
	}
	for _, j := range c.jobs {
		if fault := j.fault.Load(); fault != nil {
			h.Fault = *fault
		}
	}
	return h, read(c.machine, func(s *keyspace.Space) {
		memory := s.Store.MemoryUsed()
		h.Revision, h.Bytes = s.Store.Revision(), memory.Records+memory.Values+memory.Elements+memory.Tree+memory.Table
		h.Keys = countKeys(s)
	})
}

// countKeys needs the store's read lock.
func countKeys(s *keyspace.Space) (n int64) {
	view := s.Store.View()
	for _, b := range view.Databases() {
		n += int64(view.Len(b.Keyspace))
	}
	return n
}

func (c *Cluster) seal(t *slot.Table) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sealed.table != t {
		c.sealed = sealed{t, xxhash.Sum64(slot.Encode(t))}
	}
	return c.sealed.seal
}

// survey asks each other shard once a second. A shard that does not answer keeps no other question waiting.
func (c *Cluster) survey(t *slot.Table) error {
	for _, s := range t.Shards {
		due := false
		c.withPeer(s.ID, func(p *peer) {
			if due = s.ID != t.Self && !p.asking && (time.Since(p.asked) >= helloEvery || p.heard.IsZero()); due {
				p.asking, p.asked = true, time.Now()
			}
		})
		if due {
			c.Go(func() {
				defer c.withPeer(s.ID, func(p *peer) { p.asking = false })
				for c.surveyOne(s.ID, false) != nil && c.awaitsRestart(s.ID) {
					c.rest(retryEvery)
				}
			})
		}
	}
	return nil
}

// surveyOne greets another shard. If that fails, it claims the addresses at which other groups answer.
func (c *Cluster) surveyOne(id uint64, sure bool) error {
	_, err := c.greet(id, sure)
	var strangers []string
	c.withPeer(id, func(p *peer) { p.failed, strangers = err != nil, p.strangers })
	for _, address := range strangers {
		if t := c.machine.Slots(); t != nil && !t.Doubt && t.Shard(id) != nil && slices.Contains(t.Shard(id).Addresses, address) {
			c.claim(t, id, address)
		}
	}
	return err
}

// awaitsRestart reports whether a shard that does not answer is asked again at once. The leader does so until other groups have taken all
// of the shard's addresses, so that it claims them before they serve.
func (c *Cluster) awaitsRestart(id uint64) (is bool) {
	t := c.machine.Slots()
	if t == nil || t.Doubt || t.Shard(id) == nil || !c.drives() {
		return false
	}
	c.withPeer(id, func(p *peer) {
		is = slices.ContainsFunc(t.Shard(id).Addresses, func(a string) bool { return !slices.Contains(p.strangers, a) })
	})
	return is
}

// greet asks a shard for its Hello, and notes it. The result has a table.
func (c *Cluster) greet(id uint64, sure bool) (*Hello, error) {
	last, _ := c.lastHello(id)
	asked, within := time.Now(), helloMax
	if sure {
		within = askMax
	}
	a, err := c.ask(id, within, "HELLO", question{Have: last.Seal, Sure: sure})
	if err != nil {
		return nil, err
	}
	h := a.Hello
	if h.Table = cmp.Or(h.Table, last.Table); h.Table == nil {
		return nil, slot.ErrAlone
	}
	c.withPeer(id, func(p *peer) {
		if asked.Before(p.heard) {
			return
		}
		old := p.hello.Table
		if p.failed, p.strangers = false, nil; h.Led && !h.Table.Doubt {
			p.led = asked
		}
		if p.hello, p.heard = *h, asked; old == nil || !slices.Equal(old.Spans, h.Table.Spans) {
			c.mergeKnown()
		}
		if list := h.addresses(); h.Led || h.Table.Doubt {
			p.best = ""
		} else if len(list) > 0 { // that member may be cut off from the others
			p.best = list[rand.N(len(list))]
		}
	})
	return h, nil
}

// catchUp asks a shard for its newest table, and puts what is new into this shard's log.
func (c *Cluster) catchUp(id uint64) (*Hello, error) {
	h, err := c.greet(id, true)
	if err != nil {
		return nil, err
	}
	return h, c.learn(h.Table)
}

func (c *Cluster) learn(other *slot.Table) error {
	t := c.machine.Slots()
	if t == nil {
		return nil
	}
	if !t.Doubt && c.isReplaced(t, other) {
		return c.retire(other.Shard(t.Self))
	}
	if !c.recordsIdentities() {
		other = other.WithoutIdentities()
	}
	if !t.Behind(other) {
		return nil
	}
	return c.change(slot.Change{Op: slot.Learn, Table: other}, nil)
}

// noteNews puts owners and addresses into the log, where each member finds them at its next start.
func (c *Cluster) noteNews(t *slot.Table) (fault error) {
	for _, s := range t.Shards {
		h, fresh := c.lastHello(s.ID)
		if s.ID == t.Self {
			h, fresh = Hello{Group: c.o.Group(), Table: t}, true
		}
		if fresh {
			fault = cmp.Or(fault, c.learn(h.Table), c.noteAddresses(t, &s, &h))
		}
	}
	return fault
}

// noteAddresses asks again before it changes addresses, since h may be from a group that a restored one has replaced.
// It also records the group of a shard that has rejoined while this shard's log kept no identities.
func (c *Cluster) noteAddresses(t *slot.Table, s *slot.Shard, h *Hello) error {
	unrecorded := func() bool { return s.ID != t.Self && s.Generation == 0 && h.ID != s.ID && c.recordsIdentities() }
	if !h.Led || h.Table.Doubt || slices.Equal(slices.Sorted(slices.Values(h.addresses())), s.Addresses) && !unrecorded() {
		return nil
	}
	h, err := c.greet(s.ID, true)
	if err != nil || h.Table.Doubt || len(h.addresses()) == 0 {
		return err
	}
	change := slot.Change{Op: slot.Locate, Shard: s.ID, Addresses: slices.Sorted(slices.Values(h.addresses())), Identity: s.Identity}
	if unrecorded() {
		change.Identity = slot.Identity{Group: h.ID, Generation: 1}
	}
	return c.change(change, nil)
}

// Shard is a shard as clients see it.
type Shard struct {
	Group
	Slots slot.Set // that it serves
	Down  bool     // it has been silent or without a leader for some time
}

// Map returns the shards, the first one in front. A group that is alone is one shard with all slots.
func (c *Cluster) Map() (list []Shard) {
	t := c.machine.Slots()
	if t == nil || t.Doubt {
		own := Shard{Group: c.o.Group()}
		if c.Claimed() == nil {
			own.Slots = t.Served()
		}
		return []Shard{own}
	}
	spans := t.Spans
	c.mu.Lock()
	if c.known != nil {
		spans = spans.Merge(c.known)
	}
	c.mu.Unlock()
	for _, s := range t.Shards {
		h := Hello{Table: t}
		if s.ID == t.Self {
			h.Group = c.o.Group()
		} else {
			h = c.shown(&s)
		}
		slots := spans.Of(s.ID)
		if h.Table != nil {
			slots = slots.Without(h.Table.Lost)
		}
		list = append(list, Shard{h.Group, slots, s.ID != t.Self && c.down(s.ID)})
	}
	return list
}

// shown returns the last Hello of another shard. If the shard is silent, its members are shown as down. If it has not answered since this node
// started, they are those in the table, with ids that stand in for the real ones. Addresses at which other groups answer are left out.
func (c *Cluster) shown(s *slot.Shard) Hello {
	h, fresh := c.lastHello(s.ID)
	var strangers []string
	c.withPeer(s.ID, func(p *peer) {
		if p.failed {
			strangers = p.strangers
		}
	})
	if fresh && strangers == nil {
		return h
	}
	h.Led, h.Nodes = false, slices.Clone(h.Nodes)
	for i := range h.Nodes {
		h.Nodes[i].Up = false
	}
	for i := 0; h.Table == nil && i < len(s.Addresses); i++ {
		host, digits, _ := net.SplitHostPort(s.Addresses[i])
		port, _ := strconv.Atoi(digits)
		h.Nodes = append(h.Nodes, Node{ID: xxhash.Sum64String(s.Addresses[i]), Host: host, Port: port, Plain: port})
	}
	h.Nodes = slices.DeleteFunc(h.Nodes, func(n Node) bool { return slices.Contains(strangers, n.address()) })
	return h
}
