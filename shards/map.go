package shards

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/shards/internal/outbox"
)

const (
	helloEvery = time.Second
	silentMax  = 5 * time.Second // after this time a shard is shown as failing
)

// Node is a member of a shard.
type Node struct {
	ID           uint64 `json:"id"`
	Host         string `json:"host"`
	Hostname     string `json:"hostname,omitempty"` // its cluster-announce-hostname
	Port         int    `json:"port"`               // the port that members use; with tls-cluster it speaks TLS
	PlainPort    int    `json:"plain"`              // for clients without TLS
	RaftPort     int    `json:"bus"`
	Up           bool   `json:"up"`
	IsVoter      bool   `json:"votes"`
	Applied      uint64 `json:"applied"`
	LastResponse int64  `json:"heard"` // wall clock time in milliseconds; 0 if it has never responded, or is the reporting node
	Self         bool   `json:"-"`

	CertificateKeys string `json:"certificate_keys,omitempty"` // fingerprints, with spaces between them
}

// PortFor returns the port for a client with or without TLS.
func (n *Node) PortFor(secure bool) int {
	if secure {
		return n.Port
	}
	return n.PlainPort
}

// EndpointType is a value of cluster-preferred-endpoint-type.
type EndpointType string

// The ways in which a node is named to clients.
const (
	EndpointIP       EndpointType = "ip"
	EndpointHostname EndpointType = "hostname"
	EndpointUnknown  EndpointType = "unknown-endpoint" // the client keeps the host to which it is connected
)

// EndpointType returns how this node names nodes to its clients.
func (c *Cluster) EndpointType() EndpointType {
	return EndpointType(c.o.Conf.String("cluster-preferred-endpoint-type"))
}

// Endpoint returns the host to which clients should connect. If a hostname is preferred but not
// known, that is the node's address, which works more often than Redis' "?".
func (n *Node) Endpoint(preferred EndpointType) string {
	switch preferred {
	case EndpointHostname:
		return cmp.Or(n.Hostname, n.Host)
	case EndpointUnknown:
		return ""
	}
	return n.Host
}

func (n *Node) address() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port)) }

// Group is a Raft group as one of its members sees it.
type Group struct {
	ID        uint64 `json:"id"` // a restored shard keeps its shard id, but has a new group id
	Term      uint64 `json:"term"`
	HasLeader bool   `json:"led"`
	Nodes     []Node `json:"nodes"` // the leader first, and members that do not answer last
}

func (g *Group) selfID() uint64 {
	if i := slices.IndexFunc(g.Nodes, func(n Node) bool { return n.Self }); i >= 0 {
		return g.Nodes[i].ID
	}
	return 0
}

// countVoters returns the number of voters, and of those that answer.
func (g *Group) countVoters() (all, up int64) {
	for _, n := range g.Nodes {
		if n.IsVoter {
			all++
		}
		if n.IsVoter && n.Up {
			up++
		}
	}
	return all, up
}

func (g *Group) addresses() (list []string) {
	for i := range g.Nodes {
		if g.Nodes[i].Port != 0 && !nodeid.IsLocal(g.Nodes[i].ID) {
			list = append(list, g.Nodes[i].address())
		}
	}
	return list
}

// ShardStatus is a node's description of its shard.
type ShardStatus struct {
	Group
	Table      *slot.Table `json:"table"` // nil if the requester has it already
	TableHash  uint64      `json:"seal"`
	CommonHash uint64      `json:"common"`
	Semantics  uint64      `json:"semantics"`
	Revision   uint64      `json:"revision"` // not older than the table
	Now        int64       `json:"now"`      // the estimate of log time
	Keys       int64       `json:"keys"`
	Bytes      int64       `json:"bytes"` // memory used
	ReplicaOf  string      `json:"follows"`
	LastError  string      `json:"fault"`

	LinkState string         `json:"link,omitzero"` // of the link to ReplicaOf
	LagMillis int64          `json:"lag,omitzero"`
	MoveTotal int            `json:"assigned,omitzero"` // slots of the current move, including those that have arrived
	Alarms    []health.Alarm `json:"alarms,omitzero"`
}

// peerShard is what this node knows of another shard.
type peerShard struct {
	lastStatus        ShardStatus
	statusRequestedAt time.Time // when the request that returned lastStatus was sent
	lastPolledAt      time.Time
	knownSince        time.Time // when this node started to poll it
	pollInFlight      bool
	refreshInFlight   bool
	lastPollFailed    bool   // the last request of pollPeers got no response
	preferredAddress  string // the address to try first
	outbox            *outbox.Queue
	unservedCalls     chan struct{} // has an element for each call of IsUnserved in flight; nil before the first

	overdueCalls int           // of askUntil
	overdueWait  time.Duration // for which the last of them was awaited
	keyCounts    []KeyCounts   // its last response to KEYSPACE

	hadLeaderAt        time.Time // when it last responded and had a leader
	announcedAddresses []string  // the member addresses that it last announced
	wrongGroupAddrs    []string  // addresses at which other groups have responded since its last response; never modified in place
}

// cachedTableHash caches the hash of the most recently hashed table.
type cachedTableHash struct {
	table *slot.Table
	hash  uint64
}

// withPeer calls f with the lock held.
func (c *Cluster) withPeer(id uint64, f func(*peerShard)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.peersByShardID[id] == nil {
		c.peersByShardID[id] = &peerShard{knownSince: time.Now(), outbox: &outbox.Queue{}}
	}
	f(c.peersByShardID[id])
}

// lastHello returns the last ShardStatus of a shard, and whether it is recent.
func (c *Cluster) lastHello(id uint64) (h ShardStatus, fresh bool) {
	c.withPeer(id, func(p *peerShard) { h, fresh = p.lastStatus, time.Since(p.statusRequestedAt) < silentMax })
	return h, fresh
}

// HasShardBefore reports whether another shard has last reported an earlier semantics version.
func (c *Cluster) HasShardBefore(version uint64) bool {
	t := c.machine.Slots()
	for i := 0; t != nil && i < len(t.Shards); i++ {
		if id := t.Shards[i].ID; id != t.Self {
			if h, _ := c.lastHello(id); h.Semantics != 0 && h.Semantics < version {
				return true
			}
		}
	}
	return false
}

// isSilent reports whether another shard has not responded for some time.
func (c *Cluster) isSilent(id uint64) (is bool) {
	c.withPeer(id, func(p *peerShard) {
		is = p.lastPollFailed && min(time.Since(p.statusRequestedAt), time.Since(p.knownSince)) > silentMax
	})
	return is
}

// isDown reports whether another shard has been silent or without a leader for some time.
func (c *Cluster) isDown(id uint64) (is bool) {
	c.withPeer(id, func(p *peerShard) {
		unserved := p.lastPollFailed || p.lastStatus.Table != nil && (!p.lastStatus.HasLeader || p.lastStatus.Table.Suspended)
		is = unserved && min(time.Since(p.hadLeaderAt), time.Since(p.knownSince)) > silentMax
	})
	return is
}

func (c *Cluster) forgetPeers(old, t *slot.Table) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t != nil {
		c.o.State.Set(nodestate.ClaimedByCluster, "")
	}
	maps.DeleteFunc(c.peersByShardID, func(id uint64, _ *peerShard) bool {
		return old == nil || t == nil || old.Cluster != t.Cluster || t.Shard(id) == nil
	})
	for id, p := range c.peersByShardID {
		// all of this state was about the replaced group
		if now := t.IdentityOf(id); now != old.IdentityOf(id) && now.Group != p.lastStatus.ID {
			*p = peerShard{knownSince: time.Now(), pollInFlight: p.pollInFlight, outbox: p.outbox}
		}
	}
	c.mergePeerSpans()
}

// mergePeerSpans recomputes slotOwnersFromPeers. The caller holds mu.
func (c *Cluster) mergePeerSpans() {
	before := c.slotOwnersFromPeers
	defer func() {
		if !slices.Equal(before, c.slotOwnersFromPeers) {
			c.slotMapVersion.Add(1)
		}
	}()
	c.slotOwnersFromPeers = nil
	for _, id := range slices.Sorted(maps.Keys(c.peersByShardID)) { // the result keeps Span.Since of the first one
		if t := c.peersByShardID[id].lastStatus.Table; t != nil && c.slotOwnersFromPeers == nil {
			c.slotOwnersFromPeers = t.Spans
		} else if t != nil {
			c.slotOwnersFromPeers = c.slotOwnersFromPeers.Merge(t.Spans)
		}
	}
}

// hello describes this shard to a node whose copy of the table has the hash knownHash.
func (c *Cluster) hello(knownHash uint64) (*ShardStatus, error) {
	h := &ShardStatus{Group: c.o.DescribeGroup(), Table: c.machine.Slots(), Semantics: c.machine.Semantics(), Now: c.o.Clock.Estimate()}
	if h.Table != nil && h.Table.Self == h.Table.First() {
		now, err := c.ownCommon()
		if err != nil {
			return nil, err
		}
		h.CommonHash = now.hash
	}
	h.TableHash = c.hashTable(h.Table)
	if h.TableHash == knownHash {
		h.Table = nil
	}
	link := c.o.ReplicaLink()
	h.ReplicaOf = link.Source
	h.LinkState = link.State
	h.LagMillis = link.Lag.Milliseconds()
	h.MoveTotal, h.Alarms = c.moveProgress().assignedSlots, c.o.Alarms()
	for _, j := range c.periodicJobs {
		if text := j.lastErr.Load(); text != nil {
			h.LastError = *text
		}
	}
	return h, withReadLock(c.machine, func(s *keyspace.Space) {
		memory := s.Store.MemoryUsed()
		h.Revision, h.Bytes = s.Store.Revision(), memory.KeyRecordBytes+memory.ValueBytes+memory.ElementBytes+memory.OrderedIndexBytes+
			memory.HashIndexBytes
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

func (c *Cluster) hashTable(t *slot.Table) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slotTableHash.table != t {
		c.slotTableHash = cachedTableHash{t, xxhash.Sum64(slot.Encode(t))}
	}
	return c.slotTableHash.hash
}

// pollPeers polls each other shard once a second. An unresponsive shard does not delay the others.
func (c *Cluster) pollPeers(t *slot.Table) error {
	for _, s := range t.Shards {
		due := false
		c.withPeer(s.ID, func(p *peerShard) {
			if due = s.ID != t.Self && !p.pollInFlight && (time.Since(p.lastPolledAt) >= helloEvery || p.statusRequestedAt.IsZero()); due {
				p.pollInFlight, p.lastPolledAt = true, time.Now()
			}
		})
		if due {
			c.Go(func() {
				defer c.withPeer(s.ID, func(p *peerShard) { p.pollInFlight = false })
				for c.pollPeer(s.ID, false) != nil && c.awaitsRestart(s.ID) {
					c.sleep(retryEvery)
				}
			})
		}
	}
	return nil
}

// pollPeer fetches the ShardStatus of another shard. If that fails, it claims the addresses at
// which other groups respond.
func (c *Cluster) pollPeer(id uint64, linearizable bool) error {
	_, err := c.fetchHello(id, linearizable)
	var wrongGroupAddrs []string
	c.withPeer(id, func(p *peerShard) { p.lastPollFailed, wrongGroupAddrs = err != nil, p.wrongGroupAddrs })
	if c.mayBeJoining(id) {
		return err
	}
	for _, address := range wrongGroupAddrs {
		if t := c.machine.Slots(); t != nil && !t.Suspended && t.Shard(id) != nil && slices.Contains(t.Shard(id).Addresses, address) {
			c.claim(t, id, address)
		}
	}
	return err
}

// mayBeJoining reports whether a shard may just have been added. The table lists it before its
// group has heard of the cluster, so it looks like a new group at the address of a lost shard. But
// it has no slots yet.
func (c *Cluster) mayBeJoining(id uint64) (is bool) {
	t := c.machine.Slots()
	if t == nil || slices.ContainsFunc(t.Spans, func(s slot.Span) bool { return s.Owner == id }) {
		return false
	}
	c.withPeer(id, func(p *peerShard) { is = p.statusRequestedAt.IsZero() && time.Since(p.knownSince) < callTimeout })
	return is
}

// awaitsRestart reports whether an unresponsive shard is polled again at once. The leader does so
// until other groups have taken all of the shard's addresses, so that it claims them before they
// serve.
func (c *Cluster) awaitsRestart(id uint64) (is bool) {
	t := c.machine.Slots()
	if t == nil || t.Suspended || t.Shard(id) == nil || !c.isActiveLeader() {
		return false
	}
	c.withPeer(id, func(p *peerShard) {
		is = slices.ContainsFunc(t.Shard(id).Addresses, func(a string) bool { return !slices.Contains(p.wrongGroupAddrs, a) })
	})
	return is
}

// fetchHello requests the ShardStatus of a shard, and records it. The result always has a table.
func (c *Cluster) fetchHello(id uint64, linearizable bool) (*ShardStatus, error) {
	last, _ := c.lastHello(id)
	asked, within := time.Now(), helloTimeout
	if linearizable {
		within = callTimeout
	}
	a, err := c.call(id, within, "HELLO", peerRequest{KnownTableHash: last.TableHash, Linearizable: linearizable})
	if err != nil {
		return nil, err
	}
	h := a.Hello
	h.Table = cmp.Or(h.Table, last.Table)
	if h.Table == nil {
		return nil, slot.ErrNotShard
	}
	c.withPeer(id, func(p *peerShard) {
		if asked.Before(p.statusRequestedAt) {
			return
		}
		old := p.lastStatus.Table
		p.lastPollFailed, p.wrongGroupAddrs = false, nil
		if h.HasLeader && !h.Table.Suspended {
			p.hadLeaderAt = asked
		}
		p.lastStatus, p.statusRequestedAt = *h, asked
		if old == nil || !slices.Equal(old.Spans, h.Table.Spans) {
			c.mergePeerSpans()
		}
		if list := h.addresses(); h.HasLeader || h.Table.Suspended {
			p.preferredAddress = ""
		} else if len(list) > 0 { // that member may be partitioned from the others
			p.preferredAddress = list[rand.N(len(list))]
		}
	})
	return h, nil
}

// syncTable fetches the newest table of a shard, and records what is new in this shard's log.
func (c *Cluster) syncTable(id uint64) (*ShardStatus, error) {
	h, err := c.fetchHello(id, true)
	if err != nil {
		return nil, err
	}
	return h, c.mergeTable(h.Table)
}

func (c *Cluster) mergeTable(other *slot.Table) error {
	t := c.machine.Slots()
	if t == nil {
		return nil
	}
	if !t.Suspended && c.isReplaced(t, other) {
		return c.retire(other.Shard(t.Self))
	}
	if !c.recordsIdentities() {
		other = other.WithoutIdentities()
	}
	if !t.IsOlderThan(other) {
		return nil
	}
	return c.change(slot.Change{Op: slot.MergeTable, Table: other}, nil)
}

// recordPeerState records owners and addresses in the log, where each member finds them after a
// restart.
func (c *Cluster) recordPeerState(t *slot.Table) (firstErr error) {
	for _, s := range t.Shards {
		h, fresh := c.lastHello(s.ID)
		if s.ID == t.Self {
			h, fresh = ShardStatus{Group: c.o.DescribeGroup(), Table: t}, true
		}
		if fresh {
			firstErr = cmp.Or(firstErr, c.mergeTable(h.Table), c.recordAddresses(t, &s, &h))
		}
	}
	return firstErr
}

// recordAddresses fetches the ShardStatus again before it changes addresses, since h may be from a
// group that a restored one has replaced. It also records the group of a shard that has rejoined
// while this shard's log stored no identities.
func (c *Cluster) recordAddresses(t *slot.Table, s *slot.Shard, h *ShardStatus) error {
	unrecorded := func() bool { return s.ID != t.Self && s.Generation == 0 && h.ID != s.ID && c.recordsIdentities() }
	if !h.HasLeader || h.Table.Suspended || slices.Equal(slices.Sorted(slices.Values(h.addresses())), s.Addresses) && !unrecorded() {
		return nil
	}
	h, err := c.fetchHello(s.ID, true)
	if err != nil || h.Table.Suspended || len(h.addresses()) == 0 {
		return err
	}
	change := slot.Change{Op: slot.SetAddresses, Shard: s.ID, Addresses: slices.Sorted(slices.Values(h.addresses())),
		GroupIdentity: s.GroupIdentity}
	if unrecorded() {
		change.GroupIdentity = slot.GroupIdentity{Group: h.ID, Generation: 1}
	}
	return c.change(change, nil)
}

// Shard is a shard as clients see it.
type Shard struct {
	Group
	ServedSlots slot.Set // the slots that it serves
	Down        bool     // it has been silent or without a leader for some time
}

// Map returns the shards, beginning with the first shard. A group that is not in a cluster appears
// as one shard with all slots.
func (c *Cluster) Map() (list []Shard) {
	t := c.machine.Slots()
	if t == nil || t.Suspended {
		own := Shard{Group: c.o.DescribeGroup()}
		if !c.isClaimed() {
			own.ServedSlots = t.Served()
		}
		return []Shard{own}
	}
	spans := t.Spans
	c.mu.Lock()
	if c.slotOwnersFromPeers != nil {
		spans = spans.Merge(c.slotOwnersFromPeers)
	}
	c.mu.Unlock()
	for _, s := range t.Shards {
		h := ShardStatus{Table: t}
		if s.ID == t.Self {
			h.Group = c.o.DescribeGroup()
		} else {
			h = c.visibleHello(&s)
		}
		slots := spans.Of(s.ID)
		if h.Table != nil {
			slots = slots.Without(h.Table.Lost)
		}
		list = append(list, Shard{h.Group, slots, s.ID != t.Self && c.isDown(s.ID)})
	}
	return list
}

// visibleHello returns the last ShardStatus of another shard as clients see it. If the shard is
// silent, its members are shown as down. If it has not responded since this node started, the
// members come from the table, with placeholder ids. Addresses at which other groups respond are
// omitted.
func (c *Cluster) visibleHello(s *slot.Shard) ShardStatus {
	h, fresh := c.lastHello(s.ID)
	var wrongGroupAddrs []string
	c.withPeer(s.ID, func(p *peerShard) {
		if p.lastPollFailed {
			wrongGroupAddrs = p.wrongGroupAddrs
		}
	})
	if fresh && wrongGroupAddrs == nil {
		return h
	}
	h.HasLeader, h.Nodes = false, slices.Clone(h.Nodes)
	for i := range h.Nodes {
		h.Nodes[i].Up = false
	}
	for i := 0; h.Table == nil && i < len(s.Addresses); i++ {
		host, digits, _ := net.SplitHostPort(s.Addresses[i])
		port, _ := strconv.Atoi(digits)
		h.Nodes = append(h.Nodes, Node{ID: xxhash.Sum64String(s.Addresses[i]), Host: host, Port: port, PlainPort: port})
	}
	h.Nodes = slices.DeleteFunc(h.Nodes, func(n Node) bool { return slices.Contains(wrongGroupAddrs, n.address()) })
	return h
}
