package watch

import (
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// EncodedEntries holds the encoded entries of a range, in the order of the reply.
type EncodedEntries struct {
	encoded         []byte
	entryEndOffsets []int    // end of each entry in encoded
	entryMainRevs   []uint64 // main revision of each entry
}

func (e *EncodedEntries) add(main uint64, entry []byte) {
	e.encoded = append(e.encoded, entry...)
	e.entryMainRevs, e.entryEndOffsets = append(e.entryMainRevs, main), append(e.entryEndOffsets, len(e.encoded))
}

func (e *EncodedEntries) entry(i int) []byte {
	from := 0
	if i > 0 {
		from = e.entryEndOffsets[i-1]
	}
	return e.encoded[from:e.entryEndOffsets[i]]
}

// Value returns the entries as an array.
func (e *EncodedEntries) Value() resp.Value {
	return resp.Raw(append(resp.AppendHeader(nil, '*', len(e.entryEndOffsets)), e.encoded...))
}

// First returns the first entry, or null if there are no entries.
func (e *EncodedEntries) First() resp.Value {
	if len(e.entryEndOffsets) == 0 {
		return resp.Null()
	}
	return resp.Raw(e.entry(0))
}

// full reports whether the range ends before an entry of the revision main. It ends after count
// entries, but never within a revision.
func (e *EncodedEntries) full(count int, main uint64) bool {
	n := len(e.entryEndOffsets)
	return n >= count && e.entryMainRevs[n-1] != main
}

// Between returns the entries of the changes from asked.From to asked.To, both included. If reverse
// is set, the newest entry comes first.
func (f *Feed) Between(name FeedKey, asked command.XRangeArgs, reverse bool) (*EncodedEntries, error) {
	v := &feedKeyRead{FeedKey: name}
	now, compacted := f.Revisions()
	if asked.To.Main > now {
		asked.To = EndOf(now)
	}
	if asked.From == (mvcc.Revision{}) { // begin with the oldest change that is not compacted
		asked.From.Main = compacted + 1
	}
	switch {
	case asked.From.Compare(asked.To) > 0:
		return &EncodedEntries{}, nil
	case reverse:
		return f.backward(v, asked, &feedReadUsage{})
	}
	return f.forward(v, asked, &feedReadUsage{})
}

func (f *Feed) forward(v *feedKeyRead, asked command.XRangeArgs, e *feedReadUsage) (*EncodedEntries, error) {
	var reader keyspace.ChangeReader
	found := &EncodedEntries{}
	v.readUpToRev = asked.From
	if asked.From.Sub > 0 {
		v.readUpToRev.Sub--
	} else {
		v.readUpToRev = EndOf(max(asked.From.Main, 1) - 1)
	}
	for v.readUpToRev.Compare(asked.To) < 0 {
		b, err := f.find(&reader, v)
		if err != nil || b == nil {
			return found, err
		}
		list := b.ChangesAfter(v.readUpToRev)
		for i := range list {
			c := &list[i]
			if c.Rev.Compare(asked.To) > 0 || found.full(asked.Count, c.Rev.Main) {
				return found, nil
			}
			if v.selects(b, c, e) {
				found.add(c.Rev.Main, appendChange(nil, &v.FeedKey, b, c))
			}
			if e.exhausted() {
				return nil, keyspace.ErrTooSlow
			}
		}
		v.readUpToRev = EndOf(b.LastMainRev)
		if f.tooLong(len(found.encoded)) {
			return nil, command.ReplyTooLong
		}
		if f.isClosed() {
			return nil, errClosed
		}
	}
	return found, nil
}

// Sizes of the windows in which XREVRANGE reads the feed backward, in revisions.
const (
	reverseWindowMin = 64
	reverseWindowMax = 16 << 10
)

// backward returns the entries of a range, the newest first. The feed can only be read forward, so
// backward reads it in windows, beginning with the newest.
func (f *Feed) backward(v *feedKeyRead, asked command.XRangeArgs, e *feedReadUsage) (*EncodedEntries, error) {
	found := &EncodedEntries{}
	part := command.XRangeArgs{To: asked.To, Count: math.MaxInt}
	for window := uint64(max(reverseWindowMin, min(asked.Count, reverseWindowMax))); ; window = min(2*window, reverseWindowMax) {
		part.From = mvcc.Revision{Main: part.To.Main - min(part.To.Main, window-1)}
		if part.From.Compare(asked.From) < 0 {
			part.From = asked.From
		}
		list, err := f.forward(v, part, e)
		if err != nil {
			return nil, err
		}
		for i, main := range slices.Backward(list.entryMainRevs) {
			if found.full(asked.Count, main) {
				return found, nil
			}
			found.add(main, list.entry(i))
		}
		switch {
		case part.From == asked.From:
			return found, nil
		case f.tooLong(len(found.encoded)):
			return nil, command.ReplyTooLong
		}
		err = f.WithSpace(func(space *keyspace.Space) error { // a shard skips millions of revisions when it imports slots
			last, err := space.Store.ChangedUpTo(part.From.Main - 1)
			part.To = EndOf(max(last, asked.From.Main))
			return err
		})
		if err != nil {
			return nil, err
		}
	}
}

// tooLong reports whether n bytes exceed the largest size of a reply.
func (f *Feed) tooLong(n int) bool {
	limit := f.ReplyBytesMax()
	return limit > 0 && int64(n) > limit
}

// Revisions returns the newest main revision and the compacted main revision. Both are 0 if there
// is no state.
func (f *Feed) Revisions() (now, compacted uint64) {
	_ = f.WithSpace(func(space *keyspace.Space) error {
		now, compacted = space.Store.Revision(), space.Store.Compacted()
		return nil
	})
	return now, compacted
}

// Last returns the revision of the last change in a main revision.
func (f *Feed) Last(main uint64) (last mvcc.Revision, err error) {
	last.Main = main
	if main == 0 {
		return last, nil
	}
	err = f.WithSpace(func(space *keyspace.Space) (err error) {
		last.Sub, err = space.Store.LastOf(main)
		return err
	})
	return last, err
}
