package keyspace

import (
	"maps"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/lease"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Fork runs one large request beside the log, on keys of its own: see mvcc.Fork. Its time stands still, as that of any request does.
type Fork struct {
	*mvcc.Fork
	Space *Space
	Tx    *Tx

	revision uint64 // of the real store at the beginning
	rules    uint64
	serial   uint64 // of the newest script at the beginning
	stop     func() bool
}

// Fork begins a request on a fork. It needs the store's read lock. now and seed are as for Begin. Scripts end when stop returns true.
func (s *Space) Fork(o mvcc.ForkOptions, now int64, seed uint64, stop func() bool) *Fork {
	own := &Space{
		Leases: lease.NewTable(), Databases: s.Databases, due: newDeadlines(), fields: newFieldDeadlines(),
		semantics: s.semantics, config: maps.Clone(s.config), limits: s.limits, bounds: s.bounds, scriptLimits: s.scriptLimits, micros: s.micros,
		slots: s.slots, foreign: s.foreign, texts: s.texts, users: users{lines: maps.Clone(s.users.lines)},
		classes: s.classes, hearing: true, // other nodes may have subscribers
	}
	own.texts.byRow, own.texts.guests = maps.Clone(s.texts.byRow), slices.Clone(s.texts.guests)
	o.LongStrings = s.semantics >= SemanticsOfLongStrings
	o.Taking = func(real mvcc.View, it *mvcc.Item) {
		l := s.Leases.Lookup(it.Lease)
		if last := real.LastDeadline(*it); last != 0 && last <= now || it.Lease != 0 && l == nil {
			panic(mvcc.ErrNoFork)
		}
		if l != nil {
			own.Leases.Put(l.ID, l.TTL, l.Deadline)
		}
	}
	f := &Fork{Fork: s.Store.Fork(o), Space: own, revision: s.Store.View().Revision(), rules: s.rules(), serial: s.texts.serial, stop: stop}
	own.Store, own.fork = f.Store, f
	f.Tx = own.Begin(f.Batch, now, seed)
	f.Tx.overdue = true // a fork has no queues of deadlines
	return f
}

// Result returns what the request has read and written. It may panic with mvcc.ErrNoFork.
func (f *Fork) Result() (r Result, drafts []mvcc.Draft) {
	s := f.Space
	r = Result{Rules: f.rules, Now: f.Tx.now, Messages: s.news.list}
	r.Seen, r.Writes, drafts = f.Outcome()
	if s.micros != f.Tx.lastMicros {
		r.Micros, r.Began = s.micros, f.revision
	}
	for _, row := range s.texts.guests {
		if t := s.texts.byRow[row]; t.serial > f.serial {
			r.Scripts = append(r.Scripts, [2]string{row[len(scriptRow):], t.text})
		}
	}
	return r, drafts
}

// Fork returns the fork on which the request runs, or nil if it runs in apply.
func (tx *Tx) Fork() *Fork { return tx.space.fork }

// Fork returns the fork that the view reads, or nil.
func (v *View) Fork() *Fork { return v.space.fork }

// Stopped reports whether nobody needs the result any more.
func (f *Fork) Stopped() bool { return f.stop() }

// unstamped stands for a revision that a fork cannot know.
const unstamped = math.MaxUint64

// stamp returns the revision of the next change, for the head of a stream.
func (tx *Tx) stamp() mvcc.Revision {
	if tx.space.fork != nil {
		return mvcc.Revision{Main: unstamped}
	}
	return tx.mv.Revision()
}

// Try makes the request a trial. Its commands fail when it has made about that many changes, or has taken that many steps; 0 is any number
// of steps. Then TooLarge is true, and the caller has to undo the request.
func (tx *Tx) Try(changes, steps int64) {
	tx.allowance.Try(changes)
	if steps > 0 {
		tx.space.budget.trial = steps
		tx.space.budget.limit = min(steps, tx.space.budget.limit)
	}
}

// Expect ends a trial at once if it is too small for n changes.
func (tx *Tx) Expect(n int) { tx.mv.Expect(n) }

// expectPops is Expect for a pop, which is large even if its only change is the end of its key.
func (tx *Tx) expectPops(n int) {
	if tx.Since(SemanticsOfLongPops) {
		tx.mv.Expect(n)
	}
}

// TrialSteps returns how many steps a script may take if the request is a trial, or 0.
func (tx *Tx) TrialSteps() int64 { return tx.space.budget.trial }

// FailTrial says that a script has taken more than TrialSteps.
func (tx *Tx) FailTrial() { tx.space.budget.spent += tx.space.budget.trial + 1 }

// TooLarge reports whether a trial has exceeded its bounds.
func (tx *Tx) TooLarge() bool {
	b := &tx.space.budget
	return tx.allowance.Failed() || b.trial > 0 && b.spent > b.limit
}

// Forget undoes a trial, with its messages about missing keys and its count of look-ups.
func (tx *Tx) Forget() {
	tx.Rollback(Mark{news: tx.newsBefore, micros: tx.lastMicros})
	tx.space.news.cut(tx.newsBefore)
	tx.lookups = Lookups{}
}

// Size returns how many elements a key has, or for how many its string counts. It does not count as a look-up.
func (v *View) Size(key []byte) int {
	it, ok := v.mv.Lookup(v.ks, key)
	if ok && it.Type.HasElements() {
		return v.mv.Collection(it).Len()
	}
	return it.Len / BytesOfChange
}

// ForkChanged reports whether a request on a fork has made changes since a mark.
func (tx *Tx) ForkChanged(since *Mark) bool { return tx.space.fork.Progress() != since.progress }

// Spending is what a request has taken of its budget and its allowance.
type Spending struct {
	budget    Budget
	allowance mvcc.Allowance
}

// Spending returns what the request has taken so far.
func (tx *Tx) Spending() Spending { return Spending{tx.space.budget, tx.allowance} }

// SetSpending continues from what the same request had taken on an earlier fork.
func (tx *Tx) SetSpending(s Spending) { tx.space.budget, tx.allowance = s.budget, s.allowance }
