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

// StepBudget limits the steps of one request. The budget for its writes is the same on every
// member. Its reads run on one member only, so they have a separate budget. A nil StepBudget has no
// limit.
type StepBudget struct {
	spentSteps, stepLimit int64
	// steps spent before a script's current command; the script's own limit covers the total
	stepsBeforeCall                            int64
	commandDeferredSteps, earlierDeferredSteps int64 // deferred steps of the current command and of earlier ones; see deferSteps
	// deferSteps is enabled: entries from before SemanticsOfBackgroundLimits must stop at the
	// same point as they did then
	defersSteps     bool
	attemptStepsMax int64 // see Tx.BeginAttempt; 0 outside a bounded attempt, whose limit collections do not raise

	pendingGrants  []stepGrant            // added to stepLimit lazily, because few requests come near it
	grantedSources map[mvcc.Revision]bool // sources whose grants are included in stepLimit

	commandsStarted int             // commands started, including those called by scripts
	coldValueCache  *coldValueCache // nil until the request caches a cold value

	// readStepCeiling is a second, higher limit for reads. Steps taken without the store's lock
	// count only toward it, and not toward stepLimit.
	readStepCeiling  int64
	stepsWithoutLock int64 // steps taken during finished pauses, minus the value of spentSteps when the current pause began
	pauseDepth       int   // pauses that have begun and not ended

	scratch         *ScratchSpace // its Monitor is checked every monitorIntervalSteps; nil in apply and for reads
	stepsSinceCheck int64         // steps since the Monitor was last checked
}

// stepGrant is what a collection or a keyspace adds to a budget.
type stepGrant struct {
	sourceID   mvcc.Revision // the ID of a collection, or the number of a keyspace in Sub
	extraSteps int64
}

// Reset starts a request with a limit of that many steps.
func (b *StepBudget) Reset(steps int64) {
	b.spentSteps = 0
	b.stepLimit = steps
	b.stepsBeforeCall = 0
	b.attemptStepsMax = 0
	b.commandDeferredSteps = 0
	b.earlierDeferredSteps = 0
	b.commandsStarted = 0
	b.pendingGrants = b.pendingGrants[:0]
	b.readStepCeiling, b.stepsWithoutLock = 0, 0
	if b.grantedSources != nil || b.coldValueCache != nil {
		b.grantedSources, b.coldValueCache = nil, nil
	}
}

// BeginCommand panics with ErrTooSlow if earlier commands have exceeded the budget.
func (b *StepBudget) BeginCommand() {
	b.earlierDeferredSteps += b.commandDeferredSteps
	b.commandDeferredSteps = 0
	b.commandsStarted = b.commandsStarted +
		1
	b.stepsBeforeCall = 0
	if b.spentSteps > b.stepLimit {
		b.enforceLimit()
	}
}

// BeginCall gives the whole budget to the next command that a script calls.
func (b *StepBudget) BeginCall() {
	if b != nil {
		b.stepsBeforeCall, b.stepsWithoutLock = b.spentSteps, 0
		b.commandsStarted++
	}
}

// ChargeOutput counts the bytes of a reply or of a script's values. They can cause only later
// commands to be refused.
func (b *StepBudget) ChargeOutput(bytes int64) { b.spentSteps += bytes / bytesCopiedPerStep }

// Spent returns the steps so far.
func (b *StepBudget) Spent() int64 { return b.spentSteps }

// deferSteps records the steps of a large write. They are charged only when a later command also
// makes a large write. So one command may write as much as the allowance permits, and an EXPIRE
// after it is not refused.
func (b *StepBudget) deferSteps(steps int) {
	if b == nil || !b.defersSteps {
		return
	}
	due := b.earlierDeferredSteps
	b.commandDeferredSteps, b.earlierDeferredSteps = b.commandDeferredSteps+int64(steps), 0
	b.spend(due)
}

// spendMax keeps sums from overflowing. A client may ask for 2^63 random members.
const spendMax = 1 << 40

func (b *StepBudget) spend(steps int64) {
	if b == nil || steps <= 0 {
		return
	}
	b.spentSteps += min(steps, spendMax)
	if b.spentSteps-b.stepsBeforeCall > b.stepLimit {
		b.enforceLimit()
	}
	if b.scratch != nil {
		b.checkMonitor(steps)
	}
}

func (b *StepBudget) checkMonitor(steps int64) {
	b.stepsSinceCheck += min(steps, spendMax)
	if b.stepsSinceCheck >= monitorIntervalSteps {
		b.stepsSinceCheck = 0
		b.scratch.check(ResourceUsage{UpcomingSteps: steps})
	}
}

func (b *StepBudget) enforceLimit() {
	if len(b.pendingGrants) > 0 {
		b.addGrants()
	}
	spent, unlocked := b.spentSteps-b.stepsBeforeCall, b.stepsWithoutLock
	if b.pauseDepth > 0 {
		unlocked += b.spentSteps
	}
	if spent > b.stepLimit && (spent > b.readStepCeiling || spent-unlocked > b.stepLimit) {
		panic(ErrTooSlow)
	}
}

// beginPause is called when a read releases the store's lock, and endPause when it takes it again.
// Pauses may nest. b may be nil.
func (b *StepBudget) beginPause() {
	if b == nil {
		return
	}
	b.pauseDepth++
	if b.pauseDepth == 1 {
		b.stepsWithoutLock -= b.spentSteps
	}
}

func (b *StepBudget) endPause() {
	if b == nil {
		return
	}
	b.pauseDepth--
	if b.pauseDepth == 0 {
		b.stepsWithoutLock += b.spentSteps
	}
}

// grantCollection adds the steps for a collection to the limit.
func (b *StepBudget) grantCollection(c *mvcc.Collection) {
	if b != nil {
		b.grant(c.ID, c.Len(), stepsGrantedPerElement)
	}
}

func (b *StepBudget) grant(sourceID mvcc.Revision, n int, each int64) {
	if b == nil || n < grantElementsMin || b.attemptStepsMax > 0 || b.stepLimit == unlimited {
		return
	}
	b.pendingGrants = append(b.pendingGrants, stepGrant{sourceID, int64(n) * each})
	if len(b.pendingGrants) == pendingGrantsMax {
		b.addGrants()
	}
}

func (b *StepBudget) addGrants() {
	if b.grantedSources == nil {
		b.grantedSources = map[mvcc.Revision]bool{}
	}
	for _, g := range b.pendingGrants {
		if !b.grantedSources[g.sourceID] {
			b.grantedSources[g.sourceID] = true
			b.stepLimit = max(b.stepLimit, b.stepLimit+g.extraSteps) // the sum may overflow
		}
	}
	b.pendingGrants = b.pendingGrants[:0]
}

// Budget returns the budget of the current command, or nil.
func (tx *Tx) Budget() *StepBudget { return tx.stepMeter.budget }

// Budget returns the budget of the view's reads, or nil.
func (v *View) Budget() *StepBudget { return v.stepMeter.budget }

// SetBudget makes the view's reads count toward b.
func (v *View) SetBudget(b *StepBudget) {
	v.stepMeter.budget = b
	if v.pins != nil {
		v.pins.budget = b
	}
}

// RequestSteps returns the initial budget of a request.
func (s *Space) RequestSteps() int64 { return s.requestLimits.requestStepsMax }

// MultiSteps is RequestSteps for a MULTI block.
func (s *Space) MultiSteps() int64 { return s.requestLimits.multiStepsMax }

// BeginMulti gives the request the budget of a MULTI block.
func (tx *Tx) BeginMulti() {
	tx.space.txBudget.stepLimit = min(tx.space.txBudget.stepLimit, tx.space.requestLimits.multiStepsMax)
}

// ResetBudget starts the budget of a read on this view. By default the low limit applies only to
// steps taken under the store's lock, because the other steps block no one.
func (v *View) ResetBudget(b *StepBudget) {
	if b.Reset(v.space.requestLimits.requestStepsMax); v.MayReleaseLock && !v.space.requestLimits.stepLimitSet {
		b.readStepCeiling = requestStepsMax
	}
}

// grantKeyScan adds the steps for a scan of the database's keys to the limit.
func (v *View) grantKeyScan() {
	v.stepMeter.budget.grant(mvcc.Revision{Sub: uint32(v.keyspace)}, v.space.Store.View().Len(v.keyspace), stepsGrantedPerKey)
}
