package keyspace

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// This file applies what a fork has computed. A job is one large request, and has a random number. Its drafts are numbered from 0.

// draftLife is for how many milliseconds a draft stays when its node says nothing more. That is all the cleaning after a crash.
const draftLife = 60_000

// Result is the effect of a request that ran on a fork, and what that depends on.
type Result struct {
	Rules  uint64 // see Space.rules
	Now    int64  // the fork's time
	Micros int64  // the last time that a script was given, or 0 if none asked
	Began  uint64 // if one asked: the revision at that time. A later change of a key may have a later time in it
	Seen   []mvcc.Seen

	// These are in the log from SemanticsOfRelease4 on.
	Locked bool         // it also depends on the database that its job has locked since Now
	Drafts []DraftShape // if it has chunks: its drafts, which Admit checks beforehand
	Chunks int          // how many strings after the drafts have further Effects

	Effects
}

// DraftShape is what a complete draft looks like.
type DraftShape struct {
	Type mvcc.Type
	Len  int // see mvcc.Draft.Len
}

// Effects is what a result does, or a part of that.
type Effects struct {
	Writes   []mvcc.Write
	Scripts  [][2]string // hashes and texts that EVAL has brought
	Messages []Message
}

func draftKey(job uint64, n int) []byte {
	return binary.AppendUvarint(binary.BigEndian.AppendUint64(nil, job), uint64(n))
}

// AddToDraft adds elements to a draft, and makes the draft if there is none. Accept notices if some are missing in the end.
func (tx *Tx) AddToDraft(job uint64, n int, t mvcc.Type, edits []mvcc.Edit) {
	key := draftKey(job, n)
	if t == mvcc.String {
		tx.addToString(key, edits)
		return
	}
	it, ok := tx.mv.Lookup(mvcc.DraftSpace, key)
	if !ok {
		it = tx.mv.Make(mvcc.DraftSpace, key, mvcc.Attr{Type: t, Deadline: tx.counted + draftLife})
	}
	tx.edit(&it, tx.mv.FillDraft(&it, edits))
}

func (tx *Tx) edit(it *mvcc.Item, edits []mvcc.Edit) bool {
	for i := range edits {
		e := &edits[i]
		if e.Side && e.Kind == mvcc.EditPut && e.Major == sideHead {
			var h streamHead
			if h.decode(e.Value); h.at.Main == unstamped {
				h.at = tx.stamp()
				e.Value = h.append(nil)
			}
		}
		if !tx.mv.Edit(it, e) {
			return false
		}
	}
	return true
}

// editForGood is edit for a stream, when nothing will be undone. No client has to hear of each run of pending entries, so those are quicker.
func (tx *Tx) editForGood(it *mvcc.Item, edits []mvcc.Edit) {
	for i := range edits {
		if e := &edits[i]; i > 0 && e.Side && e.Major == sideRun && e.Kind <= mvcc.EditRemove {
			tx.mv.EditSideForGood(it, e)
		} else {
			tx.edit(it, edits[i:i+1])
		}
	}
}

// KeepDrafts prolongs the life of a job's drafts when half of it has passed.
func (tx *Tx) KeepDrafts(job uint64) {
	for n := 0; ; n++ {
		key := draftKey(job, n)
		it, ok := tx.mv.Lookup(mvcc.DraftSpace, key)
		if !ok {
			return
		}
		if it.Deadline < tx.counted+draftLife/2 {
			it.Deadline = tx.counted + draftLife
			tx.mv.SetAttr(mvcc.DraftSpace, key, it.Attr)
		}
	}
}

// DropDrafts deletes the drafts of a job.
func (tx *Tx) DropDrafts(job uint64) {
	for n := 0; tx.mv.Delete(mvcc.DraftSpace, draftKey(job, n)); n++ {
	}
}

// PutChunk stores a chunk of a result as the string draft n.
func (tx *Tx) PutChunk(job uint64, n int, chunk []byte) {
	tx.mv.Put(mvcc.DraftSpace, draftKey(job, n), mvcc.Attr{Type: mvcc.String, Deadline: tx.counted + draftLife}, chunk)
}

// TakeChunk deletes a chunk that Admit has found, and returns it. It is valid until the next Spill.
func (tx *Tx) TakeChunk(job uint64, n int) []byte {
	key := draftKey(job, n)
	it, _ := tx.mv.Lookup(mvcc.DraftSpace, key)
	chunk, err := tx.mv.Load(it)
	if err != nil {
		panic(&DiskError{err})
	}
	tx.mv.Delete(mvcc.DraftSpace, key)
	return chunk
}

// Admit reports whether a result is up to date, and has all its chunks and their drafts.
func (tx *Tx) Admit(job uint64, r *Result) bool {
	if tx.readOnly || !tx.space.UpToDate(job, r, tx.now) {
		return false
	}
	for n, d := range r.Drafts {
		if !tx.mv.HasDraft(draftKey(job, n), d.Type, d.Len) {
			return false
		}
	}
	for n := range r.Chunks {
		if it, ok := tx.mv.Lookup(mvcc.DraftSpace, draftKey(job, len(r.Drafts)+n)); !ok || it.Type != mvcc.String {
			return false
		}
	}
	return true
}

// Accept makes the changes of an admitted result without chunks, as the first ones of the request.
// It does nothing and returns false if a draft is not whole.
func (tx *Tx) Accept(job uint64, r *Result) bool {
	if !tx.Perform(job, &r.Effects, false) {
		tx.Forget()
		return false
	}
	if r.Micros > tx.space.micros {
		tx.space.micros = r.Micros
		tx.Micros()
	}
	return true
}

// Perform makes the changes of a result or a chunk. final says that none will be undone. It stops
// and returns false at a write that does not fit the store.
func (tx *Tx) Perform(job uint64, e *Effects, final bool) bool {
	for i := range e.Writes {
		w := &e.Writes[i]
		var draft []byte
		if w.Kind == mvcc.WriteDraft {
			draft = draftKey(job, w.Draft)
		}
		if w.Attr.Lease != 0 && !tx.HasLease(w.Attr.Lease) || !tx.mv.Write(w, draft) {
			return false
		}
		if len(w.Edits) == 0 {
			continue
		}
		it, _ := tx.mv.Lookup(tx.mv.Keyspace(w.DB), w.Key)
		if (final || i == len(e.Writes)-1) && it.Type == mvcc.Stream && tx.Since(SemanticsOfLongPops) {
			tx.editForGood(&it, w.Edits)
		} else if !tx.edit(&it, w.Edits) {
			return false
		}
	}
	for _, s := range e.Scripts {
		_ = tx.KeepScript(s[0], s[1], false) // a script runs even if there is no room to store it
	}
	for _, m := range e.Messages {
		tx.Publish(m.Channel, m.Payload, m.Sharded)
	}
	return true
}

// UpToDate reports whether a request would still read at log time now what it has read on its fork. It needs the store's read lock.
func (s *Space) UpToDate(job uint64, r *Result, now int64) bool {
	if l := s.lockOf(job, now); r.Locked && (l == nil || l.since != r.Now) {
		return false
	}
	mv := s.Store.View()
	for _, seen := range r.Seen {
		it, _ := mv.Lookup(mv.Keyspace(seen.DB), seen.Key)
		if it.Mod != seen.Mod || !s.slots.ServesKey(seen.Key) || r.Now < it.Deadline && it.Deadline <= now || r.Micros != 0 && it.Mod.Main > r.Began {
			return false
		}
		if it.Type == mvcc.Hash {
			due := mv.Collection(it).Due
			then, _ := due.Rank(uint64(r.Now)+1, nil)
			if n, _ := due.Rank(uint64(now)+1, nil); n != then {
				return false
			}
		}
	}
	return r.Rules == s.rules()
}

// rules returns a hash of all that a request depends on beside its keys. It is in the log, so its form never changes.
func (s *Space) rules() uint64 {
	h := fnv.New64a()
	add := func(name, text string) { fmt.Fprintf(h, " %d %d %s%s", len(name), len(text), name, text) }
	fmt.Fprintf(h, "%d %d", s.semantics, s.users.serial)
	for _, pair := range s.Config() {
		add(pair[0], pair[1])
	}
	for _, l := range s.texts.libs {
		add(l.Name, l.Code)
	}
	return h.Sum64()
}
