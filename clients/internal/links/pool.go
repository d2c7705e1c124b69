// Package links keeps the links of one event loop to the other shards. The loop uses one member of
// each shard at a time, so the commands of all its clients share a system call.
//
// # Goroutines
//
// Only the loop calls this package. Each link has one goroutine that connects and reads, and one
// that writes. Options.Go starts them, and they exit when the connection is closed. A timer posts a
// heartbeat while there are links. Each heartbeat of a silent link starts one that asks its shard.
package links

import (
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/mux"
)

const (
	// heartbeatInterval is well below the half second of silence in which a client may move on.
	heartbeatInterval = 200 * time.Millisecond
	// suspectAfter is the silence after which clients prefer another member.
	suspectAfter = 2 * time.Second
	// silenceMin is the silence after which a link is closed, if Options.Timeout is shorter.
	silenceMin = 3 * time.Second
	// avoidTime is for how long the other members are preferred to one that has failed.
	avoidTime = 5 * time.Second
	// redialDelay keeps the retries of many clients from flooding a member that is down.
	redialDelay = 20 * time.Millisecond
	// usualConnectMax is how long a working member takes to accept a link.
	usualConnectMax = 500 * time.Millisecond
)

// ErrSilent is the reason for giving up on a member that answers no heartbeat.
var ErrSilent = errors.New("the member is silent")

// Options are what a Pool needs.
type Options struct {
	Addresses func(shard uint64) []string // of its members, the preferred one first; none if there is no such shard
	Dial      func(address string) (conn net.Conn, closeConn func(), err error)
	Timeout   func() time.Duration // the silence after which a link is closed
	OnSuspect func(*mux.Stream)    // is called for the streams of a silent link, at each heartbeat
	// ServesWithout reports whether a shard has a leader at another address. It may block.
	ServesWithout func(shard uint64, address string) bool
	// OutlastsLeader keeps a silent link open despite such a leader, while all its clients wait.
	OutlastsLeader bool

	Go            func(func()) // starts a goroutine
	Post          func(func()) // runs a function on the loop; any goroutine may call it
	ScheduleFlush func(func()) // runs a function at the end of the loop's pass
}

// Pool has the links of one loop.
type Pool struct {
	o                 Options
	linksByAddress    map[string]*Link
	linksByShard      map[uint64]*Link // those that new commands use
	failedAtByAddress map[string]time.Time
	heartbeatIsDue    bool
}

// New returns a pool without links.
func New(o Options) *Pool {
	return &Pool{o: o, linksByAddress: map[string]*Link{}, linksByShard: map[uint64]*Link{}, failedAtByAddress: map[string]time.Time{}}
}

// Healthy returns the link to a shard if there is one that works, and otherwise nil.
func (p *Pool) Healthy(shard uint64) *Link {
	if l := p.linksByShard[shard]; l != nil && l.IsHealthy() {
		return l
	}
	return nil
}

// To returns the link to a shard, or nil if that has no address. The link may still be connecting.
// If that fails, its streams end with mux.ErrNotAccepted.
func (p *Pool) To(shard uint64) *Link {
	if p.linksByShard[shard] == nil {
		if l := p.preferred(shard); l != nil {
			p.linksByShard[shard] = l
		}
	}
	return p.linksByShard[shard]
}

// IsAboutToConnect calls To. It reports whether the link has just begun to connect, to a member
// that has not failed lately.
func (p *Pool) IsAboutToConnect(shard uint64) bool {
	l := p.To(shard)
	if l == nil || l.isConnected {
		return false
	}
	return time.Since(l.createdAt) < usualConnectMax && !p.HasFailedLately(l.address)
}

// HasFailedLately reports whether the other members are preferred to one at an address.
func (p *Pool) HasFailedLately(address string) bool {
	return time.Since(p.failedAtByAddress[address]) <= avoidTime
}

// preferred returns a link to the first member that has not failed lately, or else to the one whose
// failure is the oldest.
func (p *Pool) preferred(shard uint64) *Link {
	addresses := p.o.Addresses(shard)
	if len(addresses) == 0 {
		return nil
	}
	address := slices.MinFunc(addresses, func(a, b string) int { return p.failedAtByAddress[a].Compare(p.failedAtByAddress[b]) })
	if p.linksByAddress[address] == nil {
		p.linksByAddress[address] = p.connect(shard, address, p.failedAtByAddress[address].Add(redialDelay))
		p.scheduleHeartbeat()
	}
	return p.linksByAddress[address]
}

// Avoid makes new commands prefer the other members of the link's shard.
func (p *Pool) Avoid(l *Link) {
	p.failedAtByAddress[l.address] = time.Now()
	p.stopUsing(l)
}

func (p *Pool) stopUsing(l *Link) {
	maps.DeleteFunc(p.linksByShard, func(_ uint64, used *Link) bool { return used == l })
}

func (p *Pool) scheduleHeartbeat() {
	if !p.heartbeatIsDue && len(p.linksByAddress) > 0 {
		p.heartbeatIsDue = true
		time.AfterFunc(heartbeatInterval, func() { p.o.Post(p.heartbeat) })
	}
}

// heartbeat also returns to a preferred member once its link works, and closes unused links.
func (p *Pool) heartbeat() {
	maps.DeleteFunc(p.failedAtByAddress, func(_ string, at time.Time) bool { return time.Since(at) > avoidTime })
	isWanted := map[*Link]bool{}
	for shard, current := range p.linksByShard {
		l := p.preferred(shard)
		if isWanted[current], isWanted[l] = true, true; l == nil {
			delete(p.linksByShard, shard)
		} else if l.IsHealthy() {
			p.linksByShard[shard] = l
		}
	}
	for _, l := range slices.Collect(maps.Values(p.linksByAddress)) {
		switch {
		case !l.isConnected:
		case l.silence >= max(p.o.Timeout(), silenceMin):
			p.close(l, ErrSilent)
		case !isWanted[l] && len(l.Streams()) == 0:
			p.close(l, mux.ErrClosed)
		default:
			p.ping(l)
		}
	}
	p.heartbeatIsDue = false
	p.scheduleHeartbeat()
}

func (p *Pool) ping(l *Link) {
	if !l.measure() {
		l.Ping()
	}
	if l.silence += heartbeatInterval; l.IsSuspect() {
		p.Avoid(l)
		for _, s := range l.Streams() {
			p.o.OnSuspect(s)
		}
		l.resumeWaiters()
		if len(l.Streams()) > 0 {
			p.o.Go(func() { p.checkLeader(l) })
		}
	}
}

// checkLeader finds out whether the shard of a silent link goes on without its member. It blocks.
func (p *Pool) checkLeader(l *Link) {
	if p.o.ServesWithout(l.shard, l.address) {
		p.o.Post(func() {
			l.isReplaced = l.IsSuspect()
			p.closeIfReplaced(l)
		})
	}
}

// NoteAbandonedCommand records that a client no longer waits for a command in flight. A link to a
// replaced leader is then closed without waiting for a heartbeat: that member would run an
// abandoned pop when it resumes, and take a job that was pushed at the new leader meanwhile.
func (p *Pool) NoteAbandonedCommand(l *Link) {
	l.hasAbandonedCommand = true
	if l.isReplaced {
		p.o.Post(func() { p.closeIfReplaced(l) }) // the caller is still using its stream
	}
}

// closeIfReplaced gives up on the writes of a silent link when its shard goes on without it. Until
// then, their clients could do nothing better than wait.
func (p *Pool) closeIfReplaced(l *Link) {
	if l.isReplaced && (!p.o.OutlastsLeader || l.hasAbandonedCommand) {
		p.close(l, ErrSilent)
	}
}

func (p *Pool) close(l *Link, why error) {
	if p.linksByAddress[l.address] != l {
		return
	}
	delete(p.linksByAddress, l.address)
	if p.stopUsing(l); errors.Is(why, mux.ErrNotAccepted) {
		p.Avoid(l)
	}
	if l.isConnected {
		l.isConnected = false
		if errors.Is(why, ErrSilent) { // before any client gets its error: the member may resume at any time
			l.endOutput()
		}
		p.o.Go(l.closeConn) // with TLS it writes
	}
	l.Close(why)
	l.liftFences()
	l.resumeWaiters()
}
