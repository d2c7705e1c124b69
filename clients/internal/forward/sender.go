package forward

import (
	"cmp"
	"time"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/internal/interruption"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
)

const (
	retryDelayMax = 50 * time.Millisecond
	// roundMemoryUnit keeps short rounds from changing the client's memory, which takes a lock.
	roundMemoryUnit    = 16 << 10
	spareRoundBytesMax = 1 << 20 // a larger round is not used again
	// socketWaitMax is for how long the loopback waits for a client's socket.
	socketWaitMax = time.Second
)

// Client is the connection whose commands a Sender forwards.
type Client interface {
	Identity() Identity
	Caller() shards.ForwardedClientState
	// Reply takes the next reply of a round, which is nil if it is muted.
	Reply(reply []byte, isOutage bool)
	// EndRound follows the last reply. The commands of a withdrawn round have not run.
	EndRound(isWithdrawn bool)
	Invalidate(keys []string) // nil stands for all keys
	// Backlog reports whether the client has to read before it gets more replies, and whether more
	// could push it over a limit.
	Backlog() (isFull, nearsLimit bool)
	Wake()            // schedules a flush
	IsDraining() bool // its commands are not worth another attempt
	Abandoner
}

// Identity changes whenever the result of Client.Caller does, and is cheaper.
type Identity struct {
	Account                *accounts.Account
	UnconfirmedHash        string
	Name                   *string
	DB                     uint32
	Proto                  resp.Protocol
	NoTouch, SeesOneServer bool
}

// Mode is what all commands of a round have in common.
type Mode struct {
	IsCached   bool // the client caches the replies
	IsStale    bool // READONLY
	IsWatching bool // the client has watched keys
}

// Sender sends the rounds of one client. A nil Sender has none.
type Sender struct {
	links   *Links
	client  Client
	streams []*stream
	watcher *stream // whose proxy watches all of the client's watched keys; or nil
	roundState
	tracking        tracking
	abandonment     abandonment
	firstMapVersion uint64
}

// roundState is the zero value between rounds. Its times are those of Env.Now.
type roundState struct {
	round         *router.Round
	request       *Request // nil unless the round is its own
	mode          Mode
	owners        shards.Owners // of the current attempt
	partsInFlight int

	startedAt      time.Duration // 0 before the first attempt
	attemptedAt    time.Duration
	repliedAt      time.Duration // 0 before the first reply
	firstRefusalAt time.Duration // 0 before the first retry
	backlogSince   time.Duration // 0 while the socket keeps up with the replies

	isWholePipeline   bool // the round has one part, and no earlier round of its pipeline has written
	hasReplacedStores bool
}

// NewSender returns a Sender without streams.
func (l *Links) NewSender(c Client) *Sender {
	return &Sender{links: l, client: c, firstMapVersion: l.Cluster.Owners(nil).Version}
}

// Admit returns the round to which the caller adds a command, or nil if that has to wait for the
// round in flight. See router.Round.Admit.
func (r *Sender) Admit(n int, kind router.Kind, mode Mode) *router.Round {
	if r.round == nil {
		r.open(mode)
	} else if mode != r.mode || r.tracking.isRepeating() {
		return nil
	}
	if !r.round.Admit(n, kind, r.sequenceShard) {
		return nil
	}
	return r.round
}

// sequenceShard returns the owner of a slot, or 0 if that has members which know no sequences.
func (r *Sender) sequenceShard(n int) uint64 {
	if r.owners.Table == nil {
		if r.owners = r.links.Cluster.Owners(r.links.Table()); r.owners.Table == nil {
			return 0
		}
	}
	if id := r.owner(n); r.links.Cluster.KnowsSequences(r.owners.Table, id) {
		return id
	}
	return 0
}

func (r *Sender) open(mode Mode) {
	if r.round, r.mode = r.links.spareRounds.Get().(*router.Round), mode; !mode.IsWatching {
		r.watcher = nil
	}
}

// AddReply adds a reply of this node, which follows those of the forwarded commands.
func (r *Sender) AddReply(reply []byte) { r.round.AddReply(reply) }

// Start is called when the client stops parsing. hasWritten says whether its pipeline has sent a
// write before, and Start returns the new value.
func (r *Sender) Start(hasWritten bool) bool {
	mayWrite := r.round.MayWrite()
	if mayWrite && !hasWritten {
		r.ForgetFailedWrites()
	}
	if r.abandonment.onCommands(); r.startedAt == 0 {
		r.startedAt, r.isWholePipeline = max(1, r.links.Now()), !hasWritten
		r.send()
	} else if r.round.HasNewPieces() {
		r.sendParts(r.round.Extend(r.owner))
	}
	return hasWritten || mayWrite
}

func (r *Sender) owner(n int) uint64 {
	if n <= firstShardSlot {
		return r.request.Shards[firstShardSlot-n]
	}
	id, _ := r.owners.Of(n)
	return id
}

// send makes an attempt for the pieces that have no reply.
func (r *Sender) send() {
	t := r.links.Table()
	if refusal := shards.ForwardingRefusal(t); !refusal.IsNone() {
		r.giveUp(refusal.Encode(resp.RESP2))
		return
	}
	r.owners, r.attemptedAt = r.links.Cluster.Owners(t), r.links.Now()
	if r.request == nil {
		r.replaceAbandonedStores()
	} else if !r.prepareAttempt() {
		return
	}
	r.sendParts(r.round.Assign(r.owner))
	if w := r.wait(); w != nil && !w.cancelReply.IsNone() { // it was canceled while its links connected
		r.endInput()
	}
}

func (r *Sender) sendParts(parts []*router.Part) {
	r.isWholePipeline = r.isWholePipeline && len(parts) == 1 && r.firstRefusalAt == 0
	for _, part := range parts {
		if !part.IsDone() {
			r.streamForRound(part.Shard).send(r.owners.Table, part)
		}
	}
	r.advance()
}

// advance is called when a part has made progress. The last part of an attempt schedules the next.
func (r *Sender) advance() {
	if r.deliver(); r.round == nil {
		return
	}
	if r.partsInFlight > 0 {
		if r.AdjustFlow(); r.MemoryBytes() > 0 {
			r.client.Wake() // it is measured after this pass, which completes and sends most replies
		}
		return
	}
	if r.wait() != nil && r.endBlockingAttempt() {
		return
	}
	if r.round.IsSequence() && !r.round.HasRefusals() { // its next slots have moved to another shard
		r.firstRefusalAt, r.isWholePipeline = 0, false
	}
	r.firstRefusalAt = cmp.Or(r.firstRefusalAt, r.links.Now())
	switch waited := r.links.Now() - r.firstRefusalAt; {
	case r.client.IsDraining():
		r.withdraw()
	case waited > r.links.Timeout():
		r.giveUp([]byte(router.Moving))
	default:
		r.retryAfter(min(time.Millisecond+waited/4, retryDelayMax))
	}
}

func (r *Sender) retryAfter(delay time.Duration) {
	time.AfterFunc(delay, func() { r.links.Post(r.retry) })
}

func (r *Sender) retry() {
	if r.round == nil { // the client is closed
		return
	}
	if r.links.Now()-r.startedAt >= interruption.StandstillMin {
		r.client.AbandonIfGivenUp()
	}
	if !r.client.IsAbandoned() {
		r.send()
	}
}

func (r *Sender) giveUp(reply []byte) {
	r.round.GiveUp(reply)
	r.deliver()
}

// withdraw ends the round of a draining client. If none of its remaining commands has run, they get
// no reply, so that the client sends them to another node.
func (r *Sender) withdraw() {
	switch {
	case r.round.HasWaitingReplies() || r.request != nil && len(r.request.replies) > 0:
		r.giveUp([]byte(router.Moving))
	case r.request != nil:
		r.answer(shards.Withdrawn)
	default:
		r.finish(true)
	}
}

// deliver passes the complete replies on, and ends the round after the last.
func (r *Sender) deliver() {
	hasReplied := false
	for r.round != nil {
		if r.round.IsDone() {
			r.finish(false)
		} else if reply, ok := r.round.NextReply(); !ok {
			break
		} else if r.repliedAt, hasReplied = r.links.Now(), true; r.request != nil {
			r.request.addReply(reply)
		} else {
			r.client.Reply(reply, len(reply) > 0 && reply[0] == '-' && r.repliedAt-r.startedAt >= r.links.Timeout())
		}
	}
	if hasReplied {
		r.repeatInvalidations()
	}
}

func (r *Sender) finish(isWithdrawn bool) {
	request := r.request
	if r.round.Reset(); r.round.CapacityBytes() <= spareRoundBytesMax {
		r.links.spareRounds.Put(r.round)
	}
	if r.roundState, r.abandonment.hasStayed = (roundState{}), false; request != nil {
		if request.timer != nil {
			request.timer.Stop()
		}
		request.Done(request.replies)
	} else {
		r.client.EndRound(isWithdrawn)
	}
}

// AdjustFlow stops the shards from sending replies for which the client is not ready. The loopback
// is faster than any socket, and would push a client that reads at full speed over its limits. They
// still end one that does not read.
func (r *Sender) AdjustFlow() {
	if r.request != nil {
		return
	}
	isFull, nearsLimit := r.client.Backlog()
	if r.backlogSince = cmp.Or(r.backlogSince, r.links.Now()); !nearsLimit {
		r.backlogSince = 0
	}
	for _, st := range r.streams {
		if st.part != nil {
			waitsForSocket := nearsLimit && st.link == r.links.loopback && r.links.Now()-r.backlogSince < socketWaitMax
			st.mux.Pause(isFull || waitsForSocket || !st.part.WantsReplies())
		}
	}
}

// WrittenShards returns what is known of the client's writes in each shard that has got one. The
// caller may update that until the client's next command.
func (r *Sender) WrittenShards() (list []*shards.Acks) {
	for _, st := range r.streams {
		if st.acks.Shard != 0 && !st.isForPops() {
			list = append(list, &st.acks)
		}
	}
	return list
}

// ForgetFailedWrites is called when the client writes again: see shards.Acks.
func (r *Sender) ForgetFailedWrites() {
	if r == nil {
		return
	}
	for _, st := range r.streams {
		st.acks.HasFailed = false
	}
}

// Close is called when the client's session ends.
func (r *Sender) Close() {
	if r != nil {
		if r.closeStreams(); r.request != nil {
			r.answer(shards.Withdrawn)
		}
		r.roundState = roundState{}
	}
}

func (r *Sender) closeStreams() {
	for _, st := range r.streams {
		st.close()
	}
}

// MemoryBytes returns the memory of the round.
func (r *Sender) MemoryBytes() int {
	if r == nil || r.round == nil {
		return 0
	}
	n := r.round.MemoryBytes()
	for _, st := range r.streams {
		n += st.scanner.MemoryBytes()
	}
	return n - n%roundMemoryUnit
}
