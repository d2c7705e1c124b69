package shards

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/search"
	"github.com/redoubt-db/redoubt/shards/router"
)

// The node that receives a search forwards it to all shards at once, with the client's user. Each
// shard answers for the slots that it served during its whole read, and names them. The shards do
// not read at the same moment, so a slot that moves may be in two parts or in none. The node then
// asks all shards again.
//
// Definitions are part of the common state. Each part has the definition that its shard used, and
// it counts only if the first shard used the same. So a search never sees an outdated definition.

var errSilent = errors.New("no member answers")

// Search returns the parts of a search, which together have each slot exactly once. Otherwise it
// returns an error reply. It blocks.
func (f *Forwarder) Search(e *Request) (parts []search.Part, refusal resp.Value) {
	var rankedBy string // the definition to which the statistics belong
	var hasCopied []uint64
	for retry := (retryTimer{cluster: f.cluster}); ; {
		t := f.cluster.machine.Slots()
		if t == nil {
			return nil, movingReply
		}
		round := newSearchRound(t, f.sendToAll(t, e, false))
		switch complete := round.covered == slot.Range(0, slot.Count-1) && !round.overlaps; {
		case round.replies[0].IsError():
			return nil, round.replies[0]
		case !complete:
			if refusal := f.cluster.updateLagging(round, &hasCopied); !refusal.IsNone() {
				return nil, refusal
			}
		case e.Statistics != nil && rankedBy != round.parts[0].Definition:
			e.Statistics = nil
		default:
			sum := search.SumStatistics(round.parts)
			if sum == nil {
				return round.parts, resp.None
			}
			if e.Statistics == nil {
				e.Statistics, rankedBy = sum, round.parts[0].Definition
				continue
			}
			e.Statistics = nil
		}
		if !retry.wait() {
			return nil, movingReply
		}
	}
}

// searchRound is what the shards of a table have replied to one request.
type searchRound struct {
	table    *slot.Table
	replies  []resp.Value  // by position in the table
	parts    []search.Part // those that have the first shard's definition
	unusable []int         // the positions of the other replies
	covered  slot.Set      // by parts
	overlaps bool          // a slot is in several parts
}

func newSearchRound(t *slot.Table, replies []resp.Value) *searchRound {
	r := &searchRound{table: t, replies: replies}
	for i, reply := range replies {
		part, slots, err := decodePart(reply)
		if err != nil && !reply.IsError() {
			replies[i] = ErrorReply(err)
		}
		if err != nil || i > 0 && (len(r.parts) == 0 || part.Index != r.parts[0].Index || part.Definition != r.parts[0].Definition) {
			r.unusable = append(r.unusable, i)
			continue
		}
		r.overlaps = r.overlaps || !r.covered.Intersect(slots).Empty()
		r.parts, r.covered = append(r.parts, part), r.covered.With(slots)
	}
	return r
}

// decodePart decodes a reply that is a bulk string.
func decodePart(reply resp.Value) (part search.Part, slots slot.Set, err error) {
	_, payload := router.SplitHeader(reply.Encode(resp.RESP2))
	if part, err = search.DecodePart(bytes.TrimSuffix(payload, []byte("\r\n"))); err == nil && part.Slots != "" {
		err = slots.UnmarshalText([]byte(part.Slots))
	}
	return part, slots, err
}

// updateLagging makes the shards without a usable part copy the common state, because the cause may
// be an outdated definition or user. It returns the error of a shard that has done so before, or is
// not available. Errors count only in an incomplete round, so a shard without slots may be down.
func (c *Cluster) updateLagging(r *searchRound, hasCopied *[]uint64) resp.Value {
	for _, i := range r.unusable {
		if reply := r.replies[i]; reply.IsError() && (isUnavailable(reply) || slices.Contains(*hasCopied, r.table.Shards[i].ID)) {
			return reply
		}
	}
	for _, i := range r.unusable {
		id := r.table.Shards[i].ID
		if _, err := c.call(id, callTimeout, "COPY", peerRequest{}); err != nil {
			return cannotCopy(id, err)
		}
		*hasCopied = append(*hasCopied, id)
	}
	return resp.None
}

func cannotCopy(id uint64, err error) resp.Value {
	return resp.Error("CLUSTERDOWN shard " + members.FormatID(id) + " cannot copy the definitions of indexes: " +
		words.OneLine(err.Error()))
}

func isUnavailable(reply resp.Value) bool {
	code, _, _ := strings.Cut(string(reply.Text()), " ")
	return slices.Contains([]string{"CLUSTERDOWN", "LOADING", "NOQUORUM", "TIMEOUT", "TRYAGAIN"}, code)
}

// retryTimer paces the repetitions of a request, for write-timeout after its first failure.
type retryTimer struct {
	cluster *Cluster
	first   time.Time
}

// wait returns false if the request has to give up.
func (r *retryTimer) wait() bool {
	c := r.cluster
	if r.first.IsZero() {
		r.first = time.Now()
	}
	if time.Since(r.first) > c.o.Writer.Timeout() {
		return false
	}
	c.sleep(time.Since(r.first) / 4)
	return c.ctx.Err() == nil
}

// sendToAll sends a request to all shards concurrently, and returns their replies. If copyFirst is
// true, each shard copies the common state before it gets the request.
func (f *Forwarder) sendToAll(t *slot.Table, e *Request, copyFirst bool) []resp.Value {
	replies := make([]resp.Value, len(t.Shards))
	_ = forEachShard(t, func(i int, id uint64) error {
		if id != t.Self && f.cluster.isSilent(id) {
			replies[i] = Unreachable(id, errSilent)
		} else if copyFirst {
			if _, err := f.cluster.call(id, callTimeout, "COPY", peerRequest{}); err != nil {
				replies[i] = cannotCopy(id, err)
			}
		}
		return nil
	})
	var ids []uint64
	for i, s := range t.Shards {
		if replies[i].IsNone() {
			ids = append(ids, s.ID)
		}
	}
	for _, reply := range f.send(e, ids...) {
		replies[slices.IndexFunc(replies, resp.Value.IsNone)] = reply
	}
	return replies
}

// UseDefinitions runs a command that lists or changes the definitions of indexes, in the first
// shard. It blocks.
func (f *Forwarder) UseDefinitions(t *slot.Table, e *Request) resp.Value {
	args, hasDeleted := e.Args, false
	switch name := strings.ToUpper(string(args[0])); {
	case name == "FT.DROPINDEX" && len(args) == 3 && strings.EqualFold(string(args[2]), command.DeleteShardDocuments):
		return resp.Error("Unknown argument")
	case name == "FT.DROPINDEX" && len(args) == 3 && strings.EqualFold(string(args[2]), "DD"):
		e.Args = [][]byte{args[0], args[1], []byte(command.DeleteShardDocuments)}
		if refusal := f.deleteDocuments(e); !refusal.IsNone() {
			return refusal
		}
		e.Args, hasDeleted = args[:2], true
	}
	reply := f.send(e, t.First())[0]
	if hasDeleted && reply.IsError() {
		return router.PartlyApplied(reply, "the documents of the index were deleted")
	}
	if !e.ReadOnly && !reply.IsError() {
		f.cluster.propagateCommon(t)
	}
	return reply
}

// deleteDocuments repeats a command.DeleteShardDocuments until it has been applied to each slot.
// Each shard first copies the definitions, since an outdated one may have other prefixes.
func (f *Forwarder) deleteDocuments(e *Request) (refusal resp.Value) {
	const partlyDeleted = "the index was kept, but some of its documents may have been deleted"
	var done slot.Set
	for retry := (retryTimer{cluster: f.cluster}); ; {
		t := f.cluster.machine.Slots()
		if t == nil {
			return movingReply
		}
		round := newSearchRound(t, f.sendToAll(t, e, true))
		if done = done.With(round.covered); done == slot.Range(0, slot.Count-1) {
			return resp.None
		}
		switch i := slices.IndexFunc(round.replies, resp.Value.IsError); {
		case i == 0 && !isUnavailable(round.replies[0]) && done.Empty():
			return round.replies[0]
		case i >= 0:
			cause := string(round.replies[i].Text()) + " (shard " + members.FormatID(t.Shards[i].ID) + ")"
			return router.PartlyApplied(resp.Error(cause), partlyDeleted)
		case !retry.wait():
			return resp.Error("TRYAGAIN slots are changing their shard; " + partlyDeleted)
		}
	}
}
