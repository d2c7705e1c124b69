package clients

import (
	"encoding/json"
	"math"
	"time"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/internal/forward"
	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/interruption"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
)

// The shard that gets a stream runs its commands in a proxy: an ordinary session whose transport is
// that stream. So permissions, admission, pauses, limits and tracking apply to each client as if it
// were connected here. One session for the whole link would be smaller, but then the reads of one
// client would wait for the writes of another. A proxy does not count toward maxclients.

// firstInputSettleTime is enough to read what the other end has written at once.
const firstInputSettleTime = 2 * time.Millisecond

var errCannotAct = resp.Error("ERR this node cannot act for that client")

// acceptedLink is the accepting end of a link. It takes over the input and output of a session.
type acceptedLink struct {
	mux.Link
	session *Session
	// settlesUntilNanos is the monotonic time until which new proxies settle too.
	settlesUntilNanos int64
}

func acceptLink(s *Session) {
	link := &acceptedLink{session: s}
	link.Accept = func(stream *mux.Stream) mux.Handler { return &proxyConn{Stream: stream, loop: s.loop, link: link} }
	flush := link.flush
	link.OnOutput = func() { s.loop.links.ScheduleFlush(flush) }
	s.sharding.link = link
	s.svc.acceptedLinks.Add(1)
}

func (a *acceptedLink) flush() {
	if !a.session.closed {
		a.Flush(func(b []byte) { a.session.conn.Write(b) })
	}
}

func (a *acceptedLink) feed(b []byte) {
	s, now := a.session, a.session.svc.mono()
	// After a silence, the input may be old. Whether its clients have given up comes behind it.
	silence := time.Duration(now - s.info.LastUsedNanos.Swap(now))
	switch {
	case silence >= interruption.StandstillMin:
		a.settle()
	case a.settlesUntilNanos == 0: // the first input has waited for the connection
		a.settlesUntilNanos = now + int64(firstInputSettleTime)
	}
	if err := a.Feed(b); err != nil {
		s.svc.log.Warn("Closed the link of another shard", "from", s.info.RemoteAddr, "err", err)
		s.close()
	}
}

func (a *acceptedLink) settle() {
	a.settlesUntilNanos = a.session.svc.mono() + int64(interruption.SettleTime)
	for _, stream := range a.Streams() {
		examineProxy(stream.Handler().(*proxyConn).session)
	}
}

// isSilent reports whether the other end has missed its heartbeats. Any goroutine may call it.
func (a *acceptedLink) isSilent() bool {
	s := a.session
	if time.Duration(s.svc.mono()-s.info.LastUsedNanos.Load()) < interruption.StandstillMin {
		return false
	}
	peer := sockets.PeerOf(s.conn) // the loop may only be late
	return !peer.HasAges || peer.InputAge >= interruption.StandstillMin
}

// drain is called before the link's socket is half-closed.
func (a *acceptedLink) drain() {
	for _, stream := range a.Streams() {
		stream.Handler().(*proxyConn).session.halfClose()
	}
	a.SayGoodbye()
	a.flush()
}

// proxyConn is the transport of a proxy. It never pauses its input, since a round is bounded.
type proxyConn struct {
	*mux.Stream
	loop         *loop
	link         *acceptedLink // nil on the loopback
	session      *Session
	clientAddr   string
	refusedSlots map[int]bool // in the current part
	hasStayed    bool
	servedHash   uint64 // with forward.HeaderSequence: that of the table when the part began; otherwise 0
}

// Header implements mux.Handler.
func (c *proxyConn) Header(b []byte) {
	if c.refusedSlots = nil; len(b) != 1 || c.session == nil {
		if refusal := c.setCaller(b[min(1, len(b)):]); refusal.IsError() {
			c.Stream.Write([]byte(shards.CloseNotice[:1] + string(refusal.Text()) + "\r\n"))
			c.Close()
			c.Closed(nil)
			return
		}
	}
	if c.hasStayed, c.servedHash = b[0]&forward.HeaderStayed != 0, 0; b[0]&forward.HeaderSequence != 0 {
		c.servedHash = c.loop.svc.machine.Slots().ServedHash()
	}
	if cache := c.session.clientCache; cache != nil {
		if cache.optInOutMode = optIn; b[0]&forward.HeaderCached != 0 {
			cache.optInOutMode = optNone
		}
	}
}

func (c *proxyConn) setCaller(text []byte) resp.Value {
	var caller shards.ForwardedClientState
	t := c.loop.svc.machine.Slots()
	if t == nil || json.Unmarshal(text, &caller) != nil {
		return errCannotAct
	}
	if c.session == nil {
		c.clientAddr = caller.Address
		c.session = c.loop.newSession(c)
		if now := c.loop.svc.mono(); c.link != nil && now < c.link.settlesUntilNanos {
			settle(c.session, time.Duration(c.link.settlesUntilNanos-now))
		}
	}
	if c.session.closed { // its close notice is on the way
		return resp.OK()
	}
	reply := adoptCaller(c.session, t, &caller)
	if tracking := caller.Tracking; tracking != nil && !reply.IsError() {
		o := trackingOptions{broadcast: tracking.Broadcast, noLoop: tracking.NoLoop}
		for _, prefix := range tracking.Prefixes {
			o.keyPrefixes = append(o.keyPrefixes, string(prefix))
		}
		if c.session.track(&o); o.broadcast {
			c.WriteHeader(nil)
		}
	}
	return reply
}

// refusalOf returns why a command of slot n does not run here, or resp.None. A proxy does not wait
// for a moving slot, since an earlier command may have been refused, and has to run first.
func (c *proxyConn) refusalOf(t *slot.Table, n int) resp.Value {
	switch {
	case t.Serves(n) && (c.refusedSlots[n] || c.servedHash != 0 && (c.refusedSlots != nil || c.servedHash != t.ServedHash())):
		return command.ErrorReply(command.ErrMoving)
	case t.Serves(n):
		return resp.None
	case c.refusedSlots == nil:
		c.refusedSlots = map[int]bool{}
	}
	c.refusedSlots[n] = true
	reply, _ := c.loop.svc.node.Shards.Route(t, n, false)
	return reply
}

// Closed implements mux.Handler. The commands that have not begun never run, since the client's
// later ones may be on their way to another member.
func (c *proxyConn) Closed(error) {
	if c.session == nil {
		return
	}
	c.GaveUp()
	if !c.session.departure.isAbandoned.Load() {
		c.session.close()
	}
	c.session.finishDrain()
}

// GaveUp implements mux.Handler.
func (c *proxyConn) GaveUp() {
	c.session.departure.hasEnded.Store(true)
	noteGivingUp(c.session)
}

// InputEnded implements mux.Handler.
func (c *proxyConn) InputEnded() {
	c.session.admission.hasStayed = c.session.admission.hasStayed || c.hasStayed
	c.session.onInputClosed(nil)
}

func (c *proxyConn) Write(b []byte) (int, error) {
	c.Stream.Write(b)
	return len(b), nil
}

func (c *proxyConn) Received(b []byte)                    { c.session.feed(b) }
func (c *proxyConn) Drained()                             { c.loop.markDirty(c.session) }
func (c *proxyConn) Flush()                               {}
func (c *proxyConn) PauseReading(bool)                    {}
func (c *proxyConn) ReadNow() bool                        { return false }
func (c *proxyConn) MemoryBytes() int                     { return 0 }
func (c *proxyConn) PeerHasClosed() (bool, time.Duration) { return false, 0 }
func (c *proxyConn) UnreadBytes() int                     { return 0 }
func (c *proxyConn) Remote() string                       { return c.clientAddr }
func (c *proxyConn) Local() string                        { return "" }
func (c *proxyConn) Kind() sockets.Kind                   { return sockets.TCP }

// adoptCaller makes the session one that runs the commands of another node's client, with the
// rights of that client's user.
func adoptCaller(s *Session, t *slot.Table, c *shards.ForwardedClientState) resp.Value {
	if c.Shard != t.Self || c.Proto != resp.RESP2 && c.Proto != resp.RESP3 || int64(c.DB) >= s.svc.conf.Int("databases") {
		return errCannotAct
	}
	if !s.svc.node.Shards.IsIntendedGroup(t, c.Group) {
		return resp.Error("ERR a restored group has replaced this one")
	}
	if s.svc.noLeaderTimedOut.Load() && !c.Stale {
		return resp.Error("ERR this member has no leader")
	}
	isCurrent := c.UnconfirmedHash == "" || hasCurrentUsers(s.loop)
	a := s.svc.users.Find(string(c.User))
	if a == nil || c.UnconfirmedHash != "" && !accounts.AdmitsHash(a.User(), c.UnconfirmedHash) {
		return resp.Error("ERR this shard does not know the user")
	}
	if s.logIn(a); !isCurrent {
		s.loop.logins.confirmLater(s, c.UnconfirmedHash)
	}
	s.setDB(c.DB)
	s.sharding.servesForwarded = true
	s.proto, s.noTouch = c.Proto, c.NoTouch
	s.chooseStaleReads(c.Stale)
	s.setForwardedRenames(c)
	if s.sharding.callerSpansShards = c.SeesOneServer; c.SeesOneServer {
		s.lastWriteRev = math.MaxUint64 // it may have written through another proxy
	}
	s.sharding.wantsWaitStatus, s.sharding.waitQueueTicket = c.AcceptsReports, c.Ticket
	s.sharding.searchStatistics, s.sharding.wantsCloseNotice = c.SearchStatistics, c.AcceptsCloseNotice
	s.info.Proto.Store(int32(c.Proto))
	if s.info.Name.Store(nil); c.Name != "" {
		s.info.Name.Store(&c.Name)
	}
	return resp.OK()
}
