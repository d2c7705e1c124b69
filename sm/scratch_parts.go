package sm

import (
	"iter"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file turns the outcome of a run on a scratch store into requests. Large collections and long
// strings are sent first, as staged keys. The remaining writes are in the result if they are few.
// Otherwise they are sent first too, as chunks: byte strings that the result decodes one by one. So
// no entry of the log is long.

const (
	// chunkBytes is the approximate length of a chunk. Applying one takes a few megabytes of
	// memory.
	chunkBytes = 128 << 10
	// inlineBytesMax is how many bytes of scripts and messages a result may contain directly.
	inlineBytesMax = 4 << 20
)

// chooseForm decides whether the result has chunks. It returns mvcc.ErrNeedsRealStore if the result
// needs a form that not all members know.
func (f *ScratchRun) chooseForm() error {
	size := 0
	for _, s := range f.result.Scripts {
		size += len(s[1])
	}
	for _, m := range f.result.Messages {
		size += len(m.Channel) + len(m.Payload) + 1
	}
	isRelease4 := f.scratch.Tx.Since(keyspace.SemanticsOfRelease4)
	weightMax := mvcc.OutcomeWeightMax
	if isRelease4 {
		weightMax = min(weightMax, f.job.SmallChangesMax)
	}
	f.inline = f.outcome.Weight <= weightMax && size <= inlineBytesMax
	if f.isLong = !f.inline || f.result.Locked || f.outcome.NewKinds; f.isLong && !isRelease4 {
		return mvcc.ErrNeedsRealStore
	}
	return nil
}

// Parts yields the requests that precede the result. Each request for staged keys has edits of
// about the given cost. A request is valid until the next one.
func (f *ScratchRun) Parts(cost int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if !f.stagedKeyParts(cost, yield) {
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

func (f *ScratchRun) appendResult(dst []byte, r *keyspace.Result) []byte {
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

// stagedKeyParts yields the requests that fill the staged keys. It returns false if yield has.
func (f *ScratchRun) stagedKeyParts(cost int, yield func([]byte) bool) bool {
	var request, body []byte
	var count, prevMajor uint64
	costLeft := cost
	send := func() bool {
		request = append(appendNumbers(appendJob(request[:0], requestPart, f.job.ID), count), body...)
		body, count, costLeft = body[:0], 0, cost
		return yield(request)
	}
	for n, d := range f.outcome.Staged {
		begin := func() { body, count, prevMajor = append(appendNumbers(body, uint64(n)), byte(d.Type)), count+1, 0 }
		begin()
		for e := range d.Edits {
			if costLeft <= 0 {
				if body = append(body, 0); !send() {
					return false
				}
				begin()
			}
			body, prevMajor, costLeft = appendEdit(body, e, prevMajor), e.Major, costLeft-d.Cost(e)
		}
		body = append(body, 0)
	}
	return count == 0 || send()
}

// chunkParts moves the effects of r into chunks. It returns false if yield has.
func (f *ScratchRun) chunkParts(r *keyspace.Result, yield func([]byte) bool) bool {
	for _, d := range f.outcome.Staged {
		r.StagedKeys = append(r.StagedKeys, keyspace.StagedShape{Type: d.Type, Len: d.Len()})
	}
	c := chunker{job: f.job.ID, firstChunk: len(r.StagedKeys), size: min(chunkBytes, f.job.SmallChangesMax*chunkBytesPerChange),
		yield: yield}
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
	return !c.stopped
}

// chunkBytesPerChange makes chunks shorter if large-request-changes is very low, as in tests.
const chunkBytesPerChange = 32

// chunker splits effects into chunks.
type chunker struct {
	job        uint64
	firstChunk int // number of the staged key that holds the first chunk
	size       int
	yield      func([]byte) bool

	sent    int
	stopped bool // yield has returned false

	// The next chunk.
	writes    []byte
	count     uint64 // number of writes
	rest      keyspace.Effects
	restBytes int

	body, request []byte
}

// addWrite adds a write. If its edits do not fit, they continue in the next chunk.
func (c *chunker) addWrite(w *mvcc.Write) bool {
	if len(c.writes) >= c.size {
		c.send()
	}
	c.writes, c.count = appendWriteHead(c.writes, w), c.count+1
	prevMajor := uint64(0)
	for i := 0; i < len(w.Edits) && !c.stopped; i++ {
		if i > 0 && len(c.writes) >= c.size {
			c.writes = append(c.writes, 0)
			c.send()
			more := mvcc.Write{Kind: mvcc.WriteEdits, DB: w.DB, Key: w.Key, Attr: w.Attr}
			c.writes, c.count, prevMajor = appendWriteHead(c.writes, &more), 1, 0
		}
		c.writes, prevMajor = appendEdit(c.writes, &w.Edits[i], prevMajor), w.Edits[i].Major
	}
	c.writes = append(c.writes, 0)
	return !c.stopped
}

func (c *chunker) send() {
	if !c.stopped {
		c.body = appendScriptsAndMessages(append(appendNumbers(c.body[:0], c.count), c.writes...), &c.rest)
		c.request = appendLengthPrefixed(appendNumbers(appendJob(c.request[:0], requestChunk, c.job), uint64(c.firstChunk+c.sent)), c.body)
		c.sent++
		c.stopped = !c.yield(c.request)
	}
	c.writes, c.count, c.rest, c.restBytes = c.writes[:0], 0, keyspace.Effects{}, 0
}
