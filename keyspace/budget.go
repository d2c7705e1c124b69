package keyspace

import (
	"errors"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A short request can take hours and write nothing: a MULTI block that searches one long list
// 100,000 times, or SORT with as many GETs. Therefore each request has a budget of steps. A fixed
// budget would also refuse one ordinary command on a very large key, so each collection that the
// request uses adds enough steps to sort it. It adds them only once, however often it is named:
//
//	SINTERSTORE d a b                  passes, whatever the sizes of a and b
//	MULTI, LREM l 0 x 100,000 times    exceeds the budget
//
// The budget of a bounded attempt only decides whether the request moves to a scratch store, where
// steps are unlimited unless request-steps-max is set. The step costs therefore need to be accurate
// only within a factor of ten.
const (
	stepsGrantedPerElement = 500 // added for each element of a collection
	stepsGrantedPerKey     = 200 // added for each key of a database that is searched

	// By default a request gets one step per memoryBytesPerStep bytes of the smallest member's
	// memory. That is enough to combine strings that fill this memory.
	memoryBytesPerStep = 8
	requestStepsMin    = 100_000_000
	requestStepsMax    = 2_000_000_000
	multiStepsDivisor  = 2 // a MULTI block has separate budgets for writes and reads, so each gets half of the default

	monitorIntervalSteps = 200_000 // about a millisecond

	grantElementsMin = 16 // smaller collections add nothing
	pendingGrantsMax = 64 // grants that can be queued before they are added
)

// ErrTooSlow means that the request exceeded its budget of steps. A Tx or View panics with it,
// always between two changes.
var ErrTooSlow = errors.New("keyspace: request takes more steps than it may")

// Budget limits the steps of one request. The budget for its writes is the same on every member.
// Its reads run on one member only, so they have a separate budget. A nil Budget has no limit.
type Budget struct {
	spent, limit                       int64
	spentBeforeCall                    int64 // steps spent before a script's current command; the script's own limit covers the total
	deferredByCommand, deferredEarlier int64 // deferred steps of the current command and of earlier ones; see deferSteps
	// deferSteps is enabled: entries from before SemanticsOfRelease4 must stop at the same point as
	// they did then
	defersSteps  bool
	attemptSteps int64 // see Tx.BeginAttempt; 0 outside a bounded attempt, whose limit collections do not raise

	pendingGrants []grant                // added to limit lazily, because few requests come near it
	granted       map[mvcc.Revision]bool // sources whose grants are included in limit

	commands  int         // commands started, including those called by scripts
	coldCache *coldValues // nil until the request caches a cold value

	// ceiling is a second, higher limit for reads. Steps taken without the store's lock count only
	// toward it, and not toward limit.
	ceiling       int64
	unlockedSteps int64 // steps taken during finished pauses, minus the value of spent when the current pause began
	pauseDepth    int   // pauses that have begun and not ended

	scratch         *ScratchSpace // its Monitor is checked every monitorIntervalSteps; nil in apply and for reads
	stepsSinceCheck int64         // steps since the Monitor was last checked
}

// grant is what a collection or a keyspace adds to a budget.
type grant struct {
	source mvcc.Revision // the ID of a collection, or the number of a keyspace in Sub
	steps  int64
}

// Reset starts a request with a limit of that many steps.
func (b *Budget) Reset(steps int64) {
	b.spent, b.limit, b.spentBeforeCall, b.deferredByCommand, b.deferredEarlier, b.attemptSteps, b.commands, b.pendingGrants = 0, steps, 0,
		0, 0, 0, 0, b.pendingGrants[:0]
	b.ceiling, b.unlockedSteps = 0, 0
	if b.granted != nil || b.coldCache != nil {
		b.granted, b.coldCache = nil, nil
	}
}

// BeginCommand panics with ErrTooSlow if earlier commands have exceeded the budget.
func (b *Budget) BeginCommand() {
	b.deferredEarlier, b.deferredByCommand, b.commands = b.deferredEarlier+b.deferredByCommand, 0, b.commands+1
	if b.spentBeforeCall = 0; b.spent > b.limit {
		b.enforceLimit()
	}
}

// BeginCall gives the whole budget to the next command that a script calls.
func (b *Budget) BeginCall() {
	if b != nil {
		b.spentBeforeCall, b.unlockedSteps = b.spent, 0
		b.commands++
	}
}

// ChargeOutput counts the bytes of a reply or of a script's values. They can cause only later
// commands to be refused.
func (b *Budget) ChargeOutput(bytes int64) { b.spent += bytes / bytesCopiedPerStep }

// Spent returns the steps so far.
func (b *Budget) Spent() int64 { return b.spent }

// deferSteps records the steps of a large write. They are charged only when a later command also
// makes a large write. So one command may write as much as the allowance permits, and an EXPIRE
// after it is not refused.
func (b *Budget) deferSteps(steps int) {
	if b == nil || !b.defersSteps {
		return
	}
	due := b.deferredEarlier
	b.deferredByCommand, b.deferredEarlier = b.deferredByCommand+int64(steps), 0
	b.spend(due)
}

// spendMax keeps sums from overflowing. A client may ask for 2^63 random members.
const spendMax = 1 << 40

func (b *Budget) spend(steps int64) {
	if b == nil || steps <= 0 {
		return
	}
	if b.spent += min(steps, spendMax); b.spent-b.spentBeforeCall > b.limit {
		b.enforceLimit()
	}
	if b.scratch != nil {
		b.checkMonitor(steps)
	}
}

func (b *Budget) checkMonitor(steps int64) {
	if b.stepsSinceCheck += min(steps, spendMax); b.stepsSinceCheck >= monitorIntervalSteps {
		b.stepsSinceCheck = 0
		b.scratch.check(Usage{NextSteps: steps})
	}
}

func (b *Budget) enforceLimit() {
	if len(b.pendingGrants) > 0 {
		b.addGrants()
	}
	spent, unlocked := b.spent-b.spentBeforeCall, b.unlockedSteps
	if b.pauseDepth > 0 {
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
	if b.pauseDepth++; b.pauseDepth == 1 {
		b.unlockedSteps -= b.spent
	}
}

func (b *Budget) endPause() {
	if b == nil {
		return
	}
	if b.pauseDepth--; b.pauseDepth == 0 {
		b.unlockedSteps += b.spent
	}
}

// grantCollection adds the steps for a collection to the limit.
func (b *Budget) grantCollection(c *mvcc.Collection) {
	if b != nil {
		b.grant(c.ID, c.Len(), stepsGrantedPerElement)
	}
}

func (b *Budget) grant(source mvcc.Revision, n int, each int64) {
	if b == nil || n < grantElementsMin || b.attemptSteps > 0 || b.limit == unlimited {
		return
	}
	if b.pendingGrants = append(b.pendingGrants, grant{source, int64(n) * each}); len(b.pendingGrants) == pendingGrantsMax {
		b.addGrants()
	}
}

func (b *Budget) addGrants() {
	if b.granted == nil {
		b.granted = map[mvcc.Revision]bool{}
	}
	for _, g := range b.pendingGrants {
		if !b.granted[g.source] {
			b.granted[g.source] = true
			b.limit = max(b.limit, b.limit+g.steps) // the sum may overflow
		}
	}
	b.pendingGrants = b.pendingGrants[:0]
}

// Budget returns the budget of the current command, or nil.
func (tx *Tx) Budget() *Budget { return tx.work.budget }

// Budget returns the budget of the view's reads, or nil.
func (v *View) Budget() *Budget { return v.work.budget }

// SetBudget makes the view's reads count toward b.
func (v *View) SetBudget(b *Budget) {
	if v.work.budget = b; v.pins != nil {
		v.pins.budget = b
	}
}

// RequestSteps returns the initial budget of a request.
func (s *Space) RequestSteps() int64 { return s.bounds.requestSteps }

// MultiSteps is RequestSteps for a MULTI block.
func (s *Space) MultiSteps() int64 { return s.bounds.multiSteps }

// BeginMulti gives the request the budget of a MULTI block.
func (tx *Tx) BeginMulti() {
	tx.space.budget.limit = min(tx.space.budget.limit, tx.space.bounds.multiSteps)
}

// ResetBudget starts the budget of a read on this view. By default the low limit applies only to
// steps taken under the store's lock, because the other steps block no one.
func (v *View) ResetBudget(b *Budget) {
	if b.Reset(v.space.bounds.requestSteps); v.MayPause && !v.space.bounds.stepsAreSet {
		b.ceiling = requestStepsMax
	}
}

// grantKeyScan adds the steps for a scan of the database's keys to the limit.
func (v *View) grantKeyScan() {
	v.work.budget.grant(mvcc.Revision{Sub: uint32(v.ks)}, v.space.Store.View().Len(v.ks), stepsGrantedPerKey)
}
