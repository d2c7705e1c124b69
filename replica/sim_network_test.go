package replica

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

type simLink struct{ from, to uint64 }

// simNetwork has the current faults of the network. A rate of 0 means never.
type simNetwork struct {
	// Of messages.
	cutUntil                              map[simLink]time.Duration
	lossOneIn, duplicateOneIn, delayOneIn int
	jitter                                time.Duration               // reorders messages
	drops                                 func(*raftmsg.Message) bool // for scenarios; it may be nil

	// Of connections.
	bytesPerSecond   map[simLink]int
	misrouted        map[uint64]uint64        // the member to which another one's address leads
	dialsHangUntil   map[uint64]time.Duration // by the member that is dialed
	smallPacketsFrom uint64                   // a member whose connections stall at the first full segment
}

func newSimNetwork() simNetwork {
	return simNetwork{
		cutUntil: map[simLink]time.Duration{}, bytesPerSecond: map[simLink]int{}, misrouted: map[uint64]uint64{},
		dialsHangUntil: map[uint64]time.Duration{},
	}
}

func (g *simGroup) isCut(from, to uint64) bool {
	return g.Now() < g.network.cutUntil[simLink{from, to}]
}

// cut drops the messages in one direction for a time.
func (g *simGroup) cut(from, to *simMember, d time.Duration) {
	g.network.cutUntil[simLink{from.id, to.id}] = g.Now() + d
}

// partition separates some members from all others for a time.
func (g *simGroup) partition(d time.Duration, side ...*simMember) {
	for _, m := range side {
		m.notef("is in a partition of %d for %v", len(side), d)
		for _, other := range g.members {
			if !slices.Contains(side, other) {
				g.cut(m, other, d)
				g.cut(other, m, d)
			}
		}
	}
}

// limitLinks sets the bandwidth of a member's links. 0 means no limit.
func (m *simMember) limitLinks(bytesPerSecond int) {
	m.notef("has links of %d bytes per second", bytesPerSecond)
	for _, other := range m.members {
		m.network.bytesPerSecond[simLink{m.id, other.id}] = bytesPerSecond
		m.network.bytesPerSecond[simLink{other.id, m.id}] = bytesPerSecond
	}
}

// eachConn visits both ends of the connections from and to a member.
func (m *simMember) eachConn(visit func(*simConn)) {
	for _, c := range m.sockets.dialed {
		if c.link.from == m.id || c.link.to == m.id {
			visit(c)
			visit(c.other)
		}
	}
}

// stallConns makes directions of a member's connections drop everything for good.
func (m *simMember) stallConns(oneIn int) {
	m.notef("has 1/%d of its connections stalled", oneIn)
	m.eachConn(func(c *simConn) { c.isStalled = c.isStalled || m.OneIn(oneIn) })
}

// misroute resets a member's connections, and leads new ones to another member for a time.
func (m *simMember) misroute(to *simMember, d time.Duration) {
	m.notef("has the address of member %d for %v", to.id, d)
	m.network.misrouted[m.id] = to.id
	m.After(d, func() { delete(m.network.misrouted, m.id) })
	m.eachConn(func(c *simConn) {
		if !c.isClosed {
			m.After(m.Around(m.latency), func() { c.update(func() { c.isReset = true }) })
		}
	})
}
