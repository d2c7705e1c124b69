package forward

import (
	"bytes"
	"errors"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/links"
	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
)

// A client has one stream to each shard that it uses, with at most one part in flight. So it can
// change the member between two parts, and no command overtakes another. Its blocking pops have a
// second stream, on their own link. A pop has a round to itself, so the two never overlap.
//
// Each part begins with a header: one byte of flags, and a shards.ForwardedClientState if that has
// changed. The proxy sends replies, invalidations as in RESP3, and at last perhaps a line like
// shards.CloseNotice. It confirms the prefixes of BCAST with an empty header.

// The flags of a part.
const (
	HeaderCached   = 1 << iota // the client caches the replies
	HeaderStayed               // it has waited for the link, and has shown that it wants replies
	HeaderSequence             // see router.Round.IsSequence
)

// NoState is the reply of a member whose state a snapshot is replacing.
var NoState = resp.Error("LOADING Redoubt is loading a snapshot or shutting down")

var errUnexpectedReply = errors.New("the member has sent more replies than it got commands")

// stream is the forwarding end of a stream.
type stream struct {
	sender *Sender
	*shardState
	streamState
}

// shardState is shared by a client's streams to one shard.
type shardState struct {
	shard     uint64
	source    readSource
	acks      shards.Acks // the zero value before the first write
	popStream *stream     // nil before the first pop on Links.popPool
}

// streamState is the zero value while there is no stream.
type streamState struct {
	link     *links.Link
	mux      *mux.Stream
	caller   callerVersion // that the proxy has
	part     *router.Part  // nil unless one is in flight
	scanner  router.Scanner
	hasEnded bool          // it takes no further part
	usedAt   time.Duration // when its last part ended

	isWatching  bool // the proxy has watched keys
	owesUnwatch bool // the next reply is that to an UNWATCH
	isTracking  bool // the client's cache relies on its invalidations
	isConfirmed bool // the proxy has the prefixes of BCAST
}

type callerVersion struct {
	Identity
	isStale         bool
	trackingVersion int
	request         *Request // whose ticket or statistics it has
}

// readSource is where a client's reads of one shard came from. Those of READONLY may be stale, but
// never go back in time. So another member, or one that may not have seen a slot leave and return,
// first has to answer a linearizable command.
type readSource struct {
	link       *links.Link
	mapVersion uint64
}

// streamTo returns the ordinary stream, which precedes that for pops in Sender.streams.
func (r *Sender) streamTo(shard uint64) *stream {
	for _, st := range r.streams {
		if st.shard == shard {
			return st
		}
	}
	st := &stream{sender: r, shardState: &shardState{shard: shard, source: readSource{mapVersion: r.firstMapVersion}}}
	r.streams = append(r.streams, st)
	return st
}

// streamForRound returns the stream for the current round's part for a shard.
func (r *Sender) streamForRound(shard uint64) *stream {
	st := r.streamTo(shard)
	if !r.prefersPopLink() || r.watcher == st || r.links.popLink(shard) == nil {
		return st
	}
	if st.popStream == nil {
		st.popStream = &stream{sender: r, shardState: st.shardState}
		r.streams = append(r.streams, st.popStream)
	}
	return st.popStream
}

func (st *stream) isForPops() bool { return st == st.popStream }

// send sends the new pieces of a part, or ends it at once.
func (st *stream) send(t *slot.Table, part *router.Part) {
	mayWrite := part.MayWrite()
	if mayWrite {
		st.acks = shards.Acks{Shard: st.shard, IsInDoubt: st.acks.IsInDoubt && st.part == part}
	}
	if st.part == part {
		part.Encode(st.mux.Write)
		return
	}
	switch link := st.chooseLink(t); {
	case link == nil:
		part.Refuse([]byte(router.Moving))
	case !link.IsHealthy() && st.failsFast():
		part.Fail(st.unreachable(shards.ErrDown))
	case link.IsSuspect():
		part.Refuse(st.unreachable(links.ErrSilent))
	default:
		st.sendHeader(t, link)
		st.begin(part)
		return
	}
	st.acks.IsInDoubt = st.acks.IsInDoubt || mayWrite
}

func (st *stream) begin(part *router.Part) {
	r := st.sender
	isExec := r.request != nil && r.request.IsTransaction
	if isExec && r.mode.IsWatching && r.watcher != st {
		part.Fail(resp.NullArray().Encode(st.caller.Proto))
		return
	}
	if st.isWatching && r.watcher != st {
		st.mux.Write([]byte("*1\r\n$7\r\nUNWATCH\r\n"))
		st.isWatching, st.owesUnwatch = false, true
	}
	if isExec { // so it fails if it is sent again
		st.isWatching, r.watcher = false, nil
	}
	part.Encode(st.mux.Write)
	st.part = part
	r.partsInFlight++
}

// failsFast is false for a blocking command, whose worker would try again at once.
func (st *stream) failsFast() bool {
	r := st.sender
	return r.wait() == nil && r.links.Cluster.FailsFast(st.shard, r.mode.IsStale && !r.round.MayWrite())
}

// chooseLink returns nil if there can be no link. A client stays at its member if another one would
// not know its keys, or could not answer without a quorum. A WATCH is not worth waiting for a
// silent one.
func (st *stream) chooseLink(t *slot.Table) *links.Link {
	if st.isTracking || st.sender.watcher == st && !st.link.IsSuspect() || st.caller.isStale && st.sender.mode.IsStale {
		return st.link
	}
	if st.isForPops() {
		return st.sender.links.popLink(st.shard)
	}
	return st.sender.links.to(t, st.shard)
}

// sendHeader opens the stream if necessary, and brings its proxy up to date.
func (st *stream) sendHeader(t *slot.Table, link *links.Link) {
	r, header := st.sender, []byte{0}
	if r.mode.IsCached {
		header[0] = HeaderCached
	}
	if r.abandonment.hasStayedForLink {
		header[0] |= HeaderStayed
	}
	if r.round != nil && r.round.IsSequence() {
		header[0] |= HeaderSequence
	}
	if st.source.link == nil {
		st.source.link = link
	}
	now := callerVersion{Identity: r.client.Identity(), trackingVersion: r.tracking.version,
		isStale: r.mode.IsStale && !r.tracking.isOn && st.source == readSource{link, r.owners.Version}}
	if q := r.request; q != nil && (q.Wait.hasWaited() || q.Statistics != nil) {
		now.request = q
	}
	isNew := now != st.caller || now.request != nil
	if st.link != link {
		st.close()
	}
	if isNew || st.mux == nil {
		caller := r.client.Caller()
		if q := now.request; q != nil {
			if caller.SearchStatistics = q.Statistics; q.Wait != nil {
				caller.Ticket = q.Wait.Status.Ticket
			}
		}
		caller.Stale = now.isStale
		header = append(header, r.links.Cluster.EncodeCaller(t, st.shard, caller)...)
		st.caller, st.isConfirmed = now, st.isConfirmed && now.trackingVersion == st.caller.trackingVersion
	}
	if st.mux == nil {
		st.link, st.mux = link, link.Open(st, header)
	} else {
		st.mux.WriteHeader(header)
	}
}

// Received implements mux.Handler.
func (st *stream) Received(b []byte) {
	for current := st.mux; len(b) > 0 && st.mux == current; {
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
		case st.owesUnwatch:
			st.owesUnwatch = false
		case !st.sender.wait().takeReport(reply):
			st.takeReply(reply)
		}
	}
	if st.part != nil {
		st.sender.advance()
	}
}

func (st *stream) takeReply(reply []byte) {
	r := st.sender
	if st.isTracking = st.isTracking || r.mode.IsCached; reply[0] != '-' && reply[0] != '+' && !st.caller.isStale {
		st.source = readSource{st.link, r.owners.Version}
	}
	if q := r.request; q != nil && q.IsWatch && reply[0] != '-' {
		if st.isWatching = true; !q.Mode.IsWatching {
			r.watcher = st
		} else if r.watcher != st {
			r.watcher = nil
		}
	}
	if st.part.Reply(reply, reply[0] == '-' && st.isRefusal(reply)); !st.part.IsDone() {
		return
	}
	st.mux.Pause(false)
	if st.endPart(); st.hasEnded {
		st.abort(mux.ErrClosed, false)
	}
	r.advance()
}

// isRefusal handles an error reply, and reports whether the command gets another attempt.
func (st *stream) isRefusal(reply []byte) bool {
	r, text := st.sender, bytes.TrimSpace(reply[1:])
	isNotApplied := bytes.Equal(text, commit.NoQuorum.Text()) || bytes.Equal(text, NoState.Text())
	isRemote := st.link != r.links.loopback
	if isRemote && (isNotApplied || bytes.Equal(text, commit.OutcomeUnknown.Text())) {
		st.avoidMember() // it may be cut off from the others
		st.hasEnded = true
		st.acks.IsInDoubt = st.acks.IsInDoubt || st.part.MayWrite()
	}
	return isNotApplied && (r.wait().hasWaited() || isRemote && r.links.Splits() && r.links.Now()-r.startedAt < r.links.Timeout())
}

func (st *stream) avoidMember() {
	if st.link.Address() != "" {
		st.sender.links.pool.Avoid(st.link)
		st.sender.links.popPool.Avoid(st.link)
	}
}

func (st *stream) endPart() {
	l := st.sender.links
	if st.part.HasRefusals() && st.link != l.loopback {
		if l.Cluster.Refresh(st.shard); st.failsFast() {
			st.part.Fail(nil)
		}
	}
	st.part, st.usedAt = nil, l.Now()
	st.sender.partsInFlight--
}

// onSuspect gives up on a silent member, unless that would leave the outcome of a write unknown, or
// abort a transaction.
func (st *stream) onSuspect() {
	if st.sender.watcher != st && (st.part == nil || !st.part.MayWrite()) {
		st.Closed(links.ErrSilent)
	} else if st.isTracking {
		st.sender.invalidate(nil)
	}
}

// Closed implements mux.Handler.
func (st *stream) Closed(why error) { st.abort(why, !errors.Is(why, mux.ErrNotAccepted)) }

// InputEnded implements mux.Handler.
func (st *stream) InputEnded() { st.Closed(mux.ErrClosed) }

// GaveUp implements mux.Handler.
func (st *stream) GaveUp() {}

// Drained implements mux.Handler.
func (st *stream) Drained() {}

// abort closes the stream, and ends its part.
func (st *stream) abort(why error, mayBeApplied bool) {
	r, part, wasTracking := st.sender, st.part, st.isTracking
	if part != nil {
		st.acks.IsInDoubt = st.acks.IsInDoubt || part.MayWrite()
		if w := r.wait(); mayBeApplied && (w == nil || !w.mayRepeat(st, why == links.ErrSilent, why == mux.ErrClosed)) {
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

func (st *stream) close() {
	if st.mux != nil {
		st.mux.Close()
		if st.part != nil {
			st.noteAbandonedPart()
		}
		st.streamState = streamState{}
	}
	if st.sender.watcher == st {
		st.sender.watcher = nil
	}
}

// noteAbandonedPart follows the frame that ends the stream. If the part is a pop, no later push may
// overtake that frame.
func (st *stream) noteAbandonedPart() {
	st.sender.links.popPool.NoteAbandonedCommand(st.link)
	st.sender.links.pool.Fence(st.link)
}

func (st *stream) unreachable(why error) []byte {
	return shards.Unreachable(st.shard, why).Encode(resp.RESP2)
}
