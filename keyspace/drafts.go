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

// Accept makes the changes of a result, as the first ones of the request. It does nothing and returns false if the result is out of date, or
// if a draft is not whole.
func (tx *Tx) Accept(job uint64, r *Result) bool {
	if tx.readOnly || !tx.space.UpToDate(r, tx.now) {
		return false
	}
	for i := range r.Writes {
		w := &r.Writes[i]
		ok := (w.Attr.Lease == 0 || tx.HasLease(w.Attr.Lease)) && tx.mv.Write(w, draftKey(job, w.Draft))
		it, _ := tx.mv.Lookup(tx.mv.Keyspace(w.DB), w.Key)
		if ok && i == len(r.Writes)-1 && it.Type == mvcc.Stream && tx.Since(SemanticsOfLongPops) {
			tx.editForGood(&it, w.Edits)
		} else if !ok || !tx.edit(&it, w.Edits) {
			tx.Forget()
			return false
		}
	}
	for _, s := range r.Scripts {
		_ = tx.KeepScript(s[0], s[1], false) // a script runs even if there is no room to store it
	}
	if r.Micros > tx.space.micros {
		tx.space.micros = r.Micros
		tx.Micros()
	}
	for _, m := range r.Messages {
		tx.Publish(m.Channel, m.Payload, m.Sharded)
	}
	return true
}

// UpToDate reports whether a request would still read at log time now what it has read on its fork. It needs the store's read lock.
func (s *Space) UpToDate(r *Result, now int64) bool {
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
