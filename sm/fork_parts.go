package sm

import (
	"iter"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file turns the outcome of a fork into requests. Large collections and long strings go ahead
// as drafts. The remaining writes are in the result if they are few. Otherwise they go ahead as
// chunks: byte strings that the result decodes one by one. So no entry of the log is long.

const (
	// chunkBytes is about the length of a chunk. To apply one takes a few megabytes.
	chunkBytes = 128 << 10
	// inlineBytesMax is how many bytes of scripts and messages a result has itself.
	inlineBytesMax = 4 << 20
)

// chooseForm decides whether the result has chunks. It returns mvcc.ErrNoFork if the result needs
// a form that not all members know.
func (f *Fork) chooseForm() error {
	size := 0
	for _, s := range f.result.Scripts {
		size += len(s[1])
	}
	for _, m := range f.result.Messages {
		size += len(m.Channel) + len(m.Payload) + 1
	}
	isRelease4 := f.keys.Tx.Since(keyspace.SemanticsOfRelease4)
	weightMax := mvcc.OutcomeWeightMax
	if isRelease4 {
		weightMax = min(weightMax, f.job.Few)
	}
	f.inline = f.outcome.Weight <= weightMax && size <= inlineBytesMax
	if f.isLong = !f.inline || f.result.Locked || f.outcome.NewKinds; f.isLong && !isRelease4 {
		return mvcc.ErrNoFork
	}
	return nil
}

// Parts yields the requests that go before the result. Those for drafts have edits of about that
// cost. A request is valid until the next one.
func (f *Fork) Parts(cost int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if !f.draftParts(cost, yield) {
			return
		}
		r := f.result
		if f.inline {
			f.outcome.Writes(func(w *mvcc.Write) bool {
				own := *w
				own.Edits = slices.Clone(w.Edits)
				r.Writes = append(r.Writes, own)
				return true
			})
		} else if !f.chunkParts(&r, yield) {
			return
		}
		f.Result = f.appendResult(nil, &r)
	}
}

func (f *Fork) appendResult(dst []byte, r *keyspace.Result) []byte {
	kind := byte(requestResult)
	if f.isLong {
		kind = requestLongResult
	}
	dst = appendNumbers(appendJob(dst, kind, f.job.ID), uint64(len(f.job.guards)))
	for i := range f.job.guards {
		dst = appendGuard(dst, &f.job.guards[i])
	}
	if f.isLong {
		dst = appendLongHead(dst, r)
	}
	return appendResult(dst, r)
}

// draftParts yields the requests that fill the drafts. It returns false if yield has.
func (f *Fork) draftParts(cost int, yield func([]byte) bool) bool {
	var request, body []byte
	var count, before uint64
	room := cost
	send := func() bool {
		request = append(appendNumbers(appendJob(request[:0], requestPart, f.job.ID), count), body...)
		body, count, room = body[:0], 0, cost
		return yield(request)
	}
	for n, d := range f.outcome.Drafts {
		begin := func() { body, count, before = append(appendNumbers(body, uint64(n)), byte(d.Type)), count+1, 0 }
		begin()
		for e := range d.Edits {
			if room <= 0 {
				if body = append(body, 0); !send() {
					return false
				}
				begin()
			}
			body, before, room = appendEdit(body, e, before), e.Major, room-d.Cost(e)
		}
		body = append(body, 0)
	}
	return count == 0 || send()
}

// chunkParts moves the effects of r into chunks. It returns false if yield has.
func (f *Fork) chunkParts(r *keyspace.Result, yield func([]byte) bool) bool {
	for _, d := range f.outcome.Drafts {
		r.Drafts = append(r.Drafts, keyspace.DraftShape{Type: d.Type, Len: d.Len()})
	}
	c := chunker{job: f.job.ID, first: len(r.Drafts), size: min(chunkBytes, f.job.Few*chunkBytesOfChange), yield: yield}
	f.outcome.Writes(c.addWrite)
	c.rest.Scripts = r.Scripts
	for _, m := range r.Messages {
		if c.restBytes >= c.size {
			c.send()
		}
		c.rest.Messages, c.restBytes = append(c.rest.Messages, m), c.restBytes+len(m.Channel)+len(m.Payload)+1
	}
	c.send()
	r.Effects, r.Chunks = keyspace.Effects{}, c.sent
	return !c.ended
}

// chunkBytesOfChange makes chunks shorter if large-request-changes is very low, as in tests.
const chunkBytesOfChange = 32

// chunker cuts effects into chunks.
type chunker struct {
	job   uint64
	first int // number of the draft that is the first chunk
	size  int
	yield func([]byte) bool

	sent  int
	ended bool // yield has returned false

	// The next chunk.
	writes    []byte
	count     uint64 // of writes
	rest      keyspace.Effects
	restBytes int

	body, request []byte
}

// addWrite adds a write. If its edits do not fit, the next chunk goes on with them.
func (c *chunker) addWrite(w *mvcc.Write) bool {
	if len(c.writes) >= c.size {
		c.send()
	}
	c.writes, c.count = appendWriteHead(c.writes, w), c.count+1
	before := uint64(0)
	for i := 0; i < len(w.Edits) && !c.ended; i++ {
		if i > 0 && len(c.writes) >= c.size {
			c.writes = append(c.writes, 0)
			c.send()
			more := mvcc.Write{Kind: mvcc.WriteEdits, DB: w.DB, Key: w.Key, Attr: w.Attr}
			c.writes, c.count, before = appendWriteHead(c.writes, &more), 1, 0
		}
		c.writes, before = appendEdit(c.writes, &w.Edits[i], before), w.Edits[i].Major
	}
	c.writes = append(c.writes, 0)
	return !c.ended
}

func (c *chunker) send() {
	if !c.ended {
		c.body = appendScriptsAndMessages(append(appendNumbers(c.body[:0], c.count), c.writes...), &c.rest)
		c.request = appendCounted(appendNumbers(appendJob(c.request[:0], requestChunk, c.job), uint64(c.first+c.sent)), c.body)
		c.sent++
		c.ended = !c.yield(c.request)
	}
	c.writes, c.count, c.rest, c.restBytes = c.writes[:0], 0, keyspace.Effects{}, 0
}
