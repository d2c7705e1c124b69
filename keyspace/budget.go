package keyspace

import (
	"errors"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A short request may take hours and write nothing: a MULTI block that searches one long list 100,000 times, or SORT with as many GETs. So a
// request has a budget of steps. A fixed number would also refuse one plain command on a very large key. Therefore each collection that the
// request uses adds enough steps to sort it, but only once, however often it is named:
//
//	SINTERSTORE d a b                  passes, whatever the sizes of a and b
//	MULTI, LREM l 0 x 100,000 times    exceeds the budget
//
// The budget of a trial only decides that its request runs on a fork. There it has no limit unless
// request-steps-max is set. So a price has to be right only within a factor of ten.
const (
	stepsOfElement = 500 // added for each element of a collection
	stepsOfKey     = 200 // added for each key of a database that is searched

	// By default a request has one step for memoryOfStep bytes of the member that has the least memory. That is enough to combine strings that
	// fill its memory.
	memoryOfStep      = 8
	requestStepsLeast = 100_000_000
	requestStepsMost  = 2_000_000_000
	blockShare        = 2 // a MULTI block has two budgets, for its writes and for its reads, so each has half of that default

	checkSteps = 200_000 // about a millisecond

	grantLeast = 16 // smaller collections add nothing
	grantsMax  = 64 // that wait to be added
)

// ErrTooSlow means that the request takes more steps than its budget has. A Tx or View panics with it, between two changes.
var ErrTooSlow = errors.New("keyspace: request takes more steps than it may")

// Budget bounds the steps of one request. The budget of its writes is the same on every member. Its reads run on one member only, so they
// have a budget of their own. A nil Budget has no bound.
type Budget struct {
	spent, limit int64
	before       int64 // steps that were spent before the present call of a script, which has its own limit for the sum
	owed, due    int64 // steps of the present command, and of earlier ones, that count only if a later one does the same kind of work
	hasDebts     bool  // owed and due are used: entries before SemanticsOfRelease4 must end where they did
	trial        int64 // see Tx.Try; 0 if the request is no trial. Collections add nothing to the limit of one

	waiting []grant                // few requests come near their limit, so grants are added only then
	granted map[mvcc.Revision]bool // sources that are part of limit

	commands int         // that have begun, with those of scripts
	cold     *coldValues // nil until the request keeps one

	// A read may exceed limit by the steps that it takes without the store's lock, up to ceiling.
	ceiling  int64
	unlocked int64 // such steps of the pauses that have ended, less spent at the beginning of the present one
	pauses   int   // that have begun and not ended

	fork      *Fork // is asked every checkSteps whether the request may go on; nil in apply and for reads
	unchecked int64 // steps since then
}

// grant is what a collection or a keyspace adds to a budget.
type grant struct {
	source mvcc.Revision // the id of a collection; for a keyspace its number as Sub
	steps  int64
}

// Reset begins a request with that many steps.
func (b *Budget) Reset(steps int64) {
	b.spent, b.limit, b.before, b.owed, b.due, b.trial, b.commands, b.waiting = 0, steps, 0, 0, 0, 0, 0, b.waiting[:0]
	b.ceiling, b.unlocked = 0, 0
	if b.granted != nil || b.cold != nil {
		b.granted, b.cold = nil, nil
	}
}

// BeginCommand panics with ErrTooSlow if the commands before have exceeded the budget.
func (b *Budget) BeginCommand() {
	b.due, b.owed, b.commands = b.due+b.owed, 0, b.commands+1
	if b.before = 0; b.spent > b.limit {
		b.judge()
	}
}

// BeginCall gives the whole budget to the next command that a script calls.
func (b *Budget) BeginCall() {
	if b != nil {
		b.before, b.unlocked = b.spent, 0
		b.commands++
	}
}

// Made counts that many bytes of a reply or of a script's values. Only later commands are refused for them.
func (b *Budget) Made(bytes int64) { b.spent += bytes / bytesCopiedOfStep }

// Spent returns the steps so far.
func (b *Budget) Spent() int64 { return b.spent }

// owe counts the steps for storing much. They are spent when a later command stores much too. So one command may write all that the
// allowance permits, and an EXPIRE behind it is not refused.
func (b *Budget) owe(steps int) {
	if b == nil || !b.hasDebts {
		return
	}
	due := b.due
	b.owed, b.due = b.owed+int64(steps), 0
	b.spend(due)
}

// spendMax keeps sums from overflowing. A client may ask for 2^63 random members.
const spendMax = 1 << 40

func (b *Budget) spend(steps int64) {
	if b == nil || steps <= 0 {
		return
	}
	if b.spent += min(steps, spendMax); b.spent-b.before > b.limit {
		b.judge()
	}
	if b.fork != nil {
		b.checkFork(steps)
	}
}

func (b *Budget) checkFork(steps int64) {
	if b.unchecked += min(steps, spendMax); b.unchecked >= checkSteps {
		b.unchecked = 0
		b.fork.check(Usage{NextSteps: steps})
	}
}

func (b *Budget) judge() {
	if len(b.waiting) > 0 {
		b.addGrants()
	}
	spent, unlocked := b.spent-b.before, b.unlocked
	if b.pauses > 0 {
		unlocked += b.spent
	}
	if spent > b.limit && (spent > b.ceiling || spent-unlocked > b.limit) {
		panic(ErrTooSlow)
	}
}

// beginPause is called when a read releases the store's lock, and endPause when it takes it again.
// Pauses may nest. b may be nil.
func (b *Budget) beginPause() {
	if b == nil {
		return
	}
	if b.pauses++; b.pauses == 1 {
		b.unlocked -= b.spent
	}
}

func (b *Budget) endPause() {
	if b == nil {
		return
	}
	if b.pauses--; b.pauses == 0 {
		b.unlocked += b.spent
	}
}

// use adds the steps for a collection.
func (b *Budget) use(c *mvcc.Collection) {
	if b != nil {
		b.grant(c.ID, c.Len(), stepsOfElement)
	}
}

func (b *Budget) grant(source mvcc.Revision, n int, each int64) {
	if b == nil || n < grantLeast || b.trial > 0 || b.limit == unlimited {
		return
	}
	if b.waiting = append(b.waiting, grant{source, int64(n) * each}); len(b.waiting) == grantsMax {
		b.addGrants()
	}
}

func (b *Budget) addGrants() {
	if b.granted == nil {
		b.granted = map[mvcc.Revision]bool{}
	}
	for _, g := range b.waiting {
		if !b.granted[g.source] {
			b.granted[g.source] = true
			b.limit = max(b.limit, b.limit+g.steps) // the sum may overflow
		}
	}
	b.waiting = b.waiting[:0]
}

// Budget returns the budget of the present command, or nil.
func (tx *Tx) Budget() *Budget { return tx.work.budget }

// Budget returns the budget of the view's reads, or nil.
func (v *View) Budget() *Budget { return v.work.budget }

// SpendFrom makes the view's reads count for b.
func (v *View) SpendFrom(b *Budget) {
	if v.work.budget = b; v.held != nil {
		v.held.budget = b
	}
}

// RequestSteps returns the steps with which the budget of a request begins.
func (s *Space) RequestSteps() int64 { return s.bounds.requestSteps }

// BlockSteps is RequestSteps for a MULTI block.
func (s *Space) BlockSteps() int64 { return s.bounds.blockSteps }

// BeginBlock gives the request the budget of a MULTI block.
func (tx *Tx) BeginBlock() {
	tx.space.budget.limit = min(tx.space.budget.limit, tx.space.bounds.blockSteps)
}

// ResetBudget begins the budget of a read on this view. By default it is low only for the steps
// that the read takes with the store's lock, since the others hold up nobody.
func (v *View) ResetBudget(b *Budget) {
	if b.Reset(v.space.bounds.requestSteps); v.Pauses && !v.space.bounds.stepsAreSet {
		b.ceiling = requestStepsMost
	}
}

// searchKeys adds the steps for a walk over the keys of the database.
func (v *View) searchKeys() {
	v.work.budget.grant(mvcc.Revision{Sub: uint32(v.ks)}, v.space.Store.View().Len(v.ks), stepsOfKey)
}
