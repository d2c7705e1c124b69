package router

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// A piece is sent again if it is certain that it was not applied, and if that keeps the order of
// its slot. After a piece was refused:
//
//	a later piece of its slot        then
//	is refused too                   both are repeated
//	is a read, and has a reply       both are repeated
//	is a write, and may be applied   the client gets the refusal
//
// The last case is rare, since a shard refuses the rest of a part's slot once it has refused one.

// Moving is the reply to a piece that no shard has accepted in time.
const Moving = "-" + string(command.ErrMoving) + "\r\n"

// Part has the pieces of one attempt that go to one shard, which runs them in order.
type Part struct {
	Shard uint64

	round        *Round
	pieceIndexes []int
	sentCount    int
	next         int    // index in pieceIndexes of the piece that gets the next reply
	replyCount   int    // the replies that this piece has got
	refusal      []byte // the first of them that was a refusal
	queueError   []byte // the first other error among them, before that to EXEC
	hasRefusals  bool
}

// Assign begins an attempt, and divides the pieces that are not done among the shards. No earlier
// part may be in flight, or be used again.
func (r *Round) Assign(owner func(slot int) uint64) []*Part {
	r.parts, r.refusedSlots, r.assignedEnd = r.parts[:0], nil, r.nextPiece
	return r.Extend(owner)
}

// HasNewPieces reports whether Extend has something to do.
func (r *Round) HasNewPieces() bool { return r.assignedEnd < len(r.pieces) }

// Extend adds the new pieces to the parts of the current attempt, and returns all of these. Within
// an attempt, owner must always return the same shard for a slot.
func (r *Round) Extend(owner func(slot int) uint64) []*Part {
	for ; r.HasNewPieces(); r.assignedEnd++ {
		if next := &r.pieces[r.assignedEnd]; !next.isDone {
			shard := owner(next.slot)
			if r.IsSequence() && len(r.parts) > 0 && r.parts[0].Shard != shard {
				r.assignedEnd, r.takesNoMore = len(r.pieces), true
				break
			}
			p := r.partOf(shard)
			p.pieceIndexes = append(p.pieceIndexes, r.assignedEnd)
		}
	}
	return r.parts
}

func (r *Round) partOf(shard uint64) *Part {
	for _, p := range r.parts {
		if p.Shard == shard {
			return p
		}
	}
	last := len(r.parts)
	if r.parts = slices.Grow(r.parts, 1)[:last+1]; r.parts[last] == nil {
		r.parts[last] = &Part{}
	}
	p := r.parts[last]
	*p = Part{Shard: shard, round: r, pieceIndexes: p.pieceIndexes[:0]}
	return p
}

// Encode passes to write the commands that it has not passed before.
func (p *Part) Encode(write func([]byte)) {
	for _, i := range p.pieceIndexes[p.sentCount:] {
		write(p.round.encoded[p.round.pieces[i].start:p.round.pieces[i].end])
	}
	p.sentCount = len(p.pieceIndexes)
}

// IsDone reports whether the part expects no more replies.
func (p *Part) IsDone() bool { return p.next == len(p.pieceIndexes) }

// HasRefusals reports whether one of its pieces was refused.
func (p *Part) HasRefusals() bool { return p.hasRefusals }

// MayWrite reports whether a piece that has no reply yet may write.
func (p *Part) MayWrite() bool {
	return slices.ContainsFunc(p.pieceIndexes[p.next:], func(i int) bool { return !p.round.pieces[i].isRead })
}

// WantsReplies is false if the round has many replies, and the client's next one does not depend on
// this part.
func (p *Part) WantsReplies() bool {
	r := p.round
	return r.replyBytes < replyBytesMax || r.refusedSlots != nil || p.IsDone() ||
		p.pieceIndexes[p.next] < r.requests[r.nextRequest].endPiece
}

// Reply takes the shard's next reply. It keeps one of LongReplyMin bytes or more. isRefusal says
// that the command was not applied, and is worth another attempt; a redirection always is.
func (p *Part) Reply(reply []byte, isRefusal bool) {
	current := &p.round.pieces[p.pieceIndexes[p.next]]
	switch {
	case reply[0] != '-' || p.refusal != nil:
	case isRefusal:
		p.refusal = p.round.retain(reply)
	case string(reply) == Moving || bytes.HasPrefix(reply, fmt.Appendf(nil, "-MOVED %d ", current.slot)):
		p.refusal = []byte(Moving)
	case p.replyCount+1 < current.replyCount && p.queueError == nil:
		p.queueError = p.round.retain(reply)
	case p.replyCount+1 == current.replyCount && p.queueError != nil: // the client has got QUEUED, and has not seen the cause
		reply = command.ExecAbort(resp.Error(string(bytes.TrimSpace(p.queueError[1:])))).Encode(resp.RESP2)
	}
	switch p.replyCount++; {
	case p.replyCount < current.replyCount:
	case p.refusal != nil:
		p.refuseNext(p.refusal)
	default:
		p.completeNext(reply)
	}
}

// Refuse ends a part whose remaining pieces were not applied.
func (p *Part) Refuse(refusal []byte) {
	for !p.IsDone() {
		p.refuseNext(refusal)
	}
}

// Break ends a part whose remaining pieces may have been applied. Only its reads are repeated.
func (p *Part) Break(refusal, outcomeUnknown []byte) {
	for !p.IsDone() {
		if p.round.pieces[p.pieceIndexes[p.next]].isRead {
			p.refuseNext(refusal)
		} else {
			p.completeNext(outcomeUnknown)
		}
	}
}

// Fail answers the remaining pieces with an error, and lets those that were refused keep their
// refusal.
func (p *Part) Fail(reply []byte) {
	p.Refuse(reply)
	for _, i := range p.pieceIndexes {
		if refused := &p.round.pieces[i]; !refused.isDone {
			p.round.complete(refused, refused.reply)
		}
	}
}

func (p *Part) refuseNext(refusal []byte) {
	r, i := p.round, p.pieceIndexes[p.next]
	if r.refusedSlots == nil {
		r.refusedSlots = map[int][]int{}
	}
	r.pieces[i].reply, p.hasRefusals, r.takesNoMore = refusal, true, true
	order := r.orderOf(&r.pieces[i])
	r.refusedSlots[order] = append(r.refusedSlots[order], i)
	p.next, p.replyCount, p.refusal, p.queueError = p.next+1, 0, nil, nil
}

func (p *Part) completeNext(reply []byte) {
	r := p.round
	current := &r.pieces[p.pieceIndexes[p.next]]
	if earlier := r.refusedSlots[r.orderOf(current)]; earlier != nil {
		if current.isRead {
			p.refuseNext([]byte(Moving))
			return
		}
		for _, i := range earlier {
			r.complete(&r.pieces[i], r.pieces[i].reply)
		}
		delete(r.refusedSlots, r.orderOf(current))
	}
	r.complete(current, reply)
	p.next, p.replyCount, p.refusal, p.queueError = p.next+1, 0, nil, nil
}

// Replace lets replace return another command for each remaining write outside of transactions. It
// must keep the slot. Once a write stays, so do the earlier ones of its slot, on which it may rely.
// No part may be in flight.
func (r *Round) Replace(replace func(args [][]byte) (Command, bool)) {
	stays := map[int]bool{}
	for i, p := range slices.Backward(r.pieces) {
		if p.isDone || p.isRead || stays[p.slot] {
			continue
		}
		if stays[p.slot] = true; p.replyCount > 1 {
			continue
		}
		if c, ok := replace(r.decode(&p)); ok {
			stays[p.slot] = false
			r.addPiece(p.slot, []Command{c}, false)
			last := len(r.pieces) - 1
			r.pieces[i], r.pieces = r.pieces[last], r.pieces[:last]
		}
	}
}

// RemainingWrites yields the commands of the writes that have no reply, with those of transactions.
func (r *Round) RemainingWrites(yield func(args [][]byte) bool) {
	var reader resp.Reader
	limits := &resp.Limits{MaxBulk: math.MaxInt64, Query: math.MaxInt64}
	for _, p := range r.pieces {
		if p.isDone || p.isRead {
			continue
		}
		for rest := r.encoded[p.start:p.end]; len(rest) > 0; {
			args, n, err := reader.Next(rest, limits, true)
			if err != nil || n == 0 || !yield(args) {
				return
			}
			rest = rest[n:]
		}
	}
}

// decode returns a copy of a piece that is no transaction.
func (r *Round) decode(p *piece) [][]byte {
	var reader resp.Reader
	args, n, err := reader.Next(bytes.Clone(r.encoded[p.start:p.end]), &resp.Limits{MaxBulk: math.MaxInt64, Query: math.MaxInt64}, true)
	if n != p.end-p.start || err != nil {
		panic(fmt.Sprintf("router: a piece of %d bytes is not one command: %v", p.end-p.start, err))
	}
	return args
}
