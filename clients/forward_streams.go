package clients

import (
	"bytes"
	"errors"
	"time"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/internal/links"
	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
)

// A session has one stream to each shard that it uses, with at most one part in flight. So it can
// change the member between two parts, and no command overtakes another.

var errUnexpectedReply = errors.New("the member has sent more replies than it got commands")

// shardStream is the forwarding end of a stream.
type shardStream struct {
	sender *roundSender
	shard  uint64
	streamState
}

// streamState is the zero value while there is no stream.
type streamState struct {
	link     *links.Link
	stream   *mux.Stream
	caller   callerVersion // that the proxy has
	part     *router.Part  // nil unless one is in flight
	scanner  router.Scanner
	hasEnded bool // it takes no further part

	usedAtNanos int64 // monotonic nanoseconds; when its last part ended

	isTracking  bool // the client's cache relies on its invalidations
	isConfirmed bool // the proxy has the prefixes of BCAST
}

// callerVersion changes whenever the result of callerOf does, and is cheaper.
type callerVersion struct {
	account         *accounts.Account
	unconfirmedHash string
	name            *string
	db              uint32
	proto           resp.Protocol
	noTouch         bool
	trackingVersion int
}

func (r *roundSender) streamTo(shard uint64) *shardStream {
	for _, st := range r.streams {
		if st.shard == shard {
			return st
		}
	}
	st := &shardStream{sender: r, shard: shard}
	r.streams = append(r.streams, st)
	return st
}

// send sends the new pieces of a part, or ends it at once.
func (st *shardStream) send(t *slot.Table, part *router.Part) {
	if st.part == part {
		part.Encode(st.stream.Write)
		return
	}
	cluster := st.sender.session.svc.node.Shards
	switch link := st.chooseLink(t); {
	case link == nil:
		part.Refuse([]byte(router.Moving))
	case !link.IsHealthy() && cluster.FailsFast(st.shard):
		part.Fail(st.unreachable(shards.ErrDown))
	case link.IsSuspect():
		part.Refuse(st.unreachable(links.ErrSilent))
	default:
		st.sendHeader(t, link)
		part.Encode(st.stream.Write)
		st.part = part
		st.sender.partsInFlight++
	}
}

// chooseLink returns nil if there can be no link. A client with a cache stays at its member,
// since another one would not know its keys.
func (st *shardStream) chooseLink(t *slot.Table) *links.Link {
	if st.isTracking {
		return st.link
	}
	return st.sender.session.loop.shardLinks.to(t, st.shard)
}

// sendHeader opens the stream if necessary, and brings its proxy up to date.
func (st *shardStream) sendHeader(t *slot.Table, link *links.Link) {
	r, s := st.sender, st.sender.session
	if st.link != link {
		st.close()
	}
	header := []byte{0}
	if r.isCached {
		header[0] = headerCached
	}
	if r.linkWait.hasStayed {
		header[0] |= headerStayed
	}
	now := callerVersion{s.user(), unconfirmedHash(s), s.info.Name.Load(), s.db, s.proto, s.noTouch, r.tracking.version}
	if now != st.caller {
		caller := callerOf(s)
		caller.Stale, caller.Tracking = false, trackingStateOf(s)
		header = append(header, s.svc.node.Shards.EncodeCaller(t, st.shard, caller)...)
		st.caller, st.isConfirmed = now, st.isConfirmed && now.trackingVersion == st.caller.trackingVersion
	}
	if st.stream == nil {
		st.link, st.stream = link, link.Open(st, header)
	} else {
		st.stream.WriteHeader(header)
	}
}

// Received implements mux.Handler.
func (st *shardStream) Received(b []byte) {
	for len(b) > 0 && st.stream != nil {
		reply, rest, err := st.scanner.Next(b)
		switch b = rest; {
		case err != nil:
			st.Closed(err)
		case reply == nil:
		case reply[0] == '>':
			st.sender.onInvalidation(reply)
		case reply[0] == shards.CloseNotice[0]:
			st.avoidMember()
			st.abort(errors.New(string(bytes.TrimSpace(reply[1:]))), false)
		case st.part == nil:
			st.Closed(errUnexpectedReply)
		default:
			st.takeReply(reply)
		}
	}
	if st.part != nil {
		st.sender.advance()
	}
}

func (st *shardStream) takeReply(reply []byte) {
	r := st.sender
	st.isTracking = st.isTracking || r.isCached
	if st.part.Reply(reply, reply[0] == '-' && st.isRefusal(reply)); !st.part.IsDone() {
		return
	}
	st.stream.Pause(false)
	if st.endPart(); st.hasEnded {
		st.abort(mux.ErrClosed, false)
	}
	r.advance()
}

// isRefusal handles an error reply, and reports whether another member should get the command.
func (st *shardStream) isRefusal(reply []byte) bool {
	s, text := st.sender.session, bytes.TrimSpace(reply[1:])
	isNotApplied := bytes.Equal(text, commit.NoQuorum.Text()) || bytes.Equal(text, errNoState.Text())
	if st.link == s.loop.shardLinks.loopback || !isNotApplied && !bytes.Equal(text, commit.OutcomeUnknown.Text()) {
		return false
	}
	st.avoidMember() // it may be cut off from the others
	st.hasEnded = true
	return isNotApplied && s.svc.limits.Load().SplitsCommands && time.Duration(s.svc.mono()-st.sender.startNanos) < s.svc.writer.Timeout()
}

func (st *shardStream) avoidMember() {
	if l := &st.sender.session.loop.shardLinks; st.link != l.loopback {
		l.pool.Avoid(st.link)
	}
}

func (st *shardStream) endPart() {
	s := st.sender.session
	if st.part.HasRefusals() && st.link != s.loop.shardLinks.loopback {
		if s.svc.node.Shards.Refresh(st.shard); s.svc.node.Shards.FailsFast(st.shard) {
			st.part.Fail(nil)
		}
	}
	st.part, st.usedAtNanos = nil, s.loop.enteredAtNanos
	st.sender.partsInFlight--
}

// onSuspect gives up on a silent member, unless that would leave the outcome of a write unknown.
func (st *shardStream) onSuspect() {
	if st.part == nil || !st.part.MayWrite() {
		st.Closed(links.ErrSilent)
	} else if st.isTracking {
		st.sender.invalidate(nil)
	}
}

// Closed implements mux.Handler.
func (st *shardStream) Closed(why error) { st.abort(why, !errors.Is(why, mux.ErrNotAccepted)) }

// InputEnded implements mux.Handler.
func (st *shardStream) InputEnded() { st.Closed(mux.ErrClosed) }

// Drained implements mux.Handler.
func (st *shardStream) Drained() {}

// abort closes the stream, and ends its part.
func (st *shardStream) abort(why error, mayBeApplied bool) {
	r, part, wasTracking := st.sender, st.part, st.isTracking
	if part != nil {
		if mayBeApplied {
			part.Break(st.unreachable(why), commit.OutcomeUnknown.Encode(resp.RESP2))
		} else {
			part.Refuse(st.unreachable(why))
		}
		st.endPart()
	}
	if st.close(); part != nil {
		r.advance()
	}
	if wasTracking {
		r.invalidate(nil)
	}
	r.confirmBroadcast()
}

func (st *shardStream) close() {
	if st.stream != nil {
		st.stream.Close()
		st.streamState = streamState{}
	}
}

func (st *shardStream) unreachable(why error) []byte {
	return shards.Unreachable(st.shard, why).Encode(resp.RESP2)
}
