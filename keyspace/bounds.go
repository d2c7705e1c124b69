package keyspace

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A short command may make a large result: SETBIT k 4294967295 1, COPY of a large set, SORT with
// GET and STORE. If it runs in the log, all members have to make it, and again at each start while
// the entry is there. So a request (a command or a MULTI block) has an allowance, which every
// member counts in the same way. If a command exceeds it, it returns ErrTooMuch.
//
// The allowance is max-result-size. If that is 0, it is a part of the memory of the member that has
// the least, and a fork has none. Members write the size of their memory into the log.

// forkShare is the part of the smallest member's memory that a fork may fill.
const forkShare = 2

// resultShare is the part of a member's memory that one request may fill, as mvcc counts. Until it is applied, a change may take twice as
// much.
const resultShare = 4

// memoryPrefix begins the names of the group's directives for the memory of each member, in bytes: "member-memory/3".
const memoryPrefix = "member-memory/"

// ErrTooMuch means that the request makes more than its allowance.
var ErrTooMuch = errors.New("keyspace: request makes more than it may")

// MemoryOf returns the name with which Configure sets the memory of a member. The value "0" deletes it.
func MemoryOf(node uint64) string { return memoryPrefix + strconv.FormatUint(node, 10) }

// MemoryNode returns the member that a name from MemoryOf belongs to.
func MemoryNode(name string) (node uint64, ok bool) {
	id, ok := strings.CutPrefix(name, memoryPrefix)
	node, err := strconv.ParseUint(id, 10, 64)
	return node, ok && err == nil
}

// bounds are the limits that the group's directives set on requests.
type bounds struct {
	stringBytes  int   // of one string
	resultBytes  int64 // of one request
	requestSteps int64 // see Budget
	blockSteps   int64 // in its place for a MULTI block
	memberBytes  int64 // of the member that has the least

	// The operator has set max-result-size, request-steps-max, script-steps-max, script-memory-max.
	resultIsSet, stepsAreSet, scriptStepsAreSet, scriptBytesAreSet bool
}

// onFork returns the bounds without the defaults, which are only for the log.
func (b bounds) onFork() bounds {
	if !b.resultIsSet {
		b.resultBytes = unlimited
	}
	if !b.stepsAreSet {
		b.requestSteps, b.blockSteps = unlimited, unlimited
	}
	return b
}

// relaxed returns the limits of a script whose node measures its time. bytes is its memory, unless
// the operator has set that.
func (s *Space) relaxed(l ScriptLimits, bytes int64) ScriptLimits {
	if !s.bounds.scriptStepsAreSet {
		l.Steps = unlimited
	}
	if !s.bounds.scriptBytesAreSet {
		l.Bytes = max(l.Bytes, bytes)
	}
	return l
}

// RelaxedScriptLimits is ScriptLimits for a read-only script whose node measures its time. bytes is
// its memory, unless script-memory-max is set or its default is higher.
func (v *View) RelaxedScriptLimits(bytes int64) ScriptLimits {
	return v.space.relaxed(v.ScriptLimits(), bytes)
}

func boundsOf(config map[string]string) bounds {
	b := bounds{
		stringBytes: StringBytesMax, resultBytes: math.MaxInt64, memberBytes: math.MaxInt64,
		requestSteps: requestStepsMost, blockSteps: requestStepsMost,
	}
	for name, value := range config { // the minimum does not depend on the order
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n > 0 && strings.HasPrefix(name, memoryPrefix) {
			b.memberBytes, b.resultBytes = min(b.memberBytes, n), min(b.resultBytes, n/resultShare)
			b.requestSteps = min(b.requestSteps, max(n/memoryOfStep, requestStepsLeast))
			b.blockSteps = min(b.blockSteps, max(n/memoryOfStep, requestStepsLeast)/blockShare)
		}
	}
	if n, err := strconv.ParseInt(config["proto-max-bulk-len"], 10, 64); err == nil && n > 0 {
		b.stringBytes = int(min(n, StringBytesMax))
	}
	if n, err := strconv.ParseInt(config["max-result-size"], 10, 64); err == nil && n > 0 {
		b.resultBytes, b.resultIsSet = n, true
	}
	if n, err := strconv.ParseInt(config["request-steps-max"], 10, 64); err == nil && n > 0 {
		b.requestSteps, b.blockSteps, b.stepsAreSet = n, n, true
	}
	isSet := func(name string) bool { return config[name] != "" && config[name] != "0" }
	b.scriptStepsAreSet, b.scriptBytesAreSet = isSet("script-steps-max"), isSet("script-memory-max")
	return b
}

// Bounded makes the following changes count for the request's allowance, or not. Those of a client's command do. If there is no room for a
// change, the Tx panics with mvcc.ErrAllowance.
func (tx *Tx) Bounded(is bool) {
	if is && tx.Since(SemanticsOfBounds) {
		tx.mv.Within(&tx.allowance)
	} else {
		tx.mv.Within(nil)
		tx.work.budget = nil
	}
}

// BeginCommand makes the steps of a bounded command count for the request's budget. If the commands before have exceeded the budget or the
// allowance, it panics as they did.
func (tx *Tx) BeginCommand() {
	if tx.Since(SemanticsOfWork) {
		tx.allowance.Take(0)
		tx.work.budget = &tx.space.budget
		tx.work.budget.BeginCommand()
	}
}

// take counts n bytes that a command needs in addition to its changes.
func (tx *Tx) take(n int) {
	if tx.Since(SemanticsOfBounds) {
		tx.allowance.Take(n)
	}
}

// longElement is the length from which the fixed cost of a change does not cover an element's copy on its way to disk.
const longElement = 1 << 10

// What a request owes for storing much: see Budget.owe.
const (
	stepsOfStoredByte = 2   // of a long element, which is copied several times on its way to disk
	stepsOfStored     = 800 // an element of a key that is made as a whole; more than that key adds to the budget
)

// beginStore comes before a key of n elements is made as a whole. If a limit will refuse that, it does so before the first change.
func (tx *Tx) beginStore(n int) {
	if b := tx.work.budget; b != nil {
		b.owe(0)
		tx.mv.Allowance().Needs(1 + n)
	}
	tx.mv.Reserve(1 + n)
}

// takeElement counts the bytes of a long element a second time, as those of a string are.
func (tx *Tx) takeElement(bytes int) {
	if bytes >= longElement && tx.work.budget != nil {
		tx.mv.Allowance().Take(bytes)
		tx.work.budget.owe(bytes * stepsOfStoredByte)
	}
}

// stringMax returns the length limit of a string.
func (tx *Tx) stringMax() int {
	if tx.Since(SemanticsOfBounds) {
		return tx.space.bounds.stringBytes
	}
	return StringBytesMax
}

// gapLeast is the length from which a string with a gap is stored without the zeros in the gap.
const gapLeast = 1 << 20

// stretch prepares a string that is short or missing for a write at a distant place. It stores a beginning that can be spliced, as a version
// of its own. The zeros between it and the distant place are then neither written nor kept in memory. n is the new length. stretch returns the
// item after that.
func (tx *Tx) stretch(key []byte, it mvcc.Item, n int) mvcc.Item {
	if it.Len >= spliceLeast || n < gapLeast || !tx.Since(SemanticsOfBounds) {
		return it
	}
	head := make([]byte, spliceLeast)
	if it.Len > 0 {
		copy(head, tx.Value(it))
	}
	tx.Put(key, grownAttr(&it), head)
	it, _ = tx.mv.Lookup(tx.ks, key)
	return it
}
