package readindex

import "testing"

// filterRule is a rule by which a holder answers reads although it has unapplied entries.
type filterRule int8

const (
	ruleWaitForKey filterRule = iota + 1
	ruleWaitForAllKeys
	ruleUnknownTouchesAll
	ruleUnexaminedTouchesAll
	ruleOldLogTouchesAll
	ruleFilterKeepsGrantIndex
	ruleCheckDeadline
	ruleKeepTimeUntilApplied
	ruleNoLockedDatabase
)

var filterRules = map[filterRule]string{
	ruleWaitForKey:            "a read waits for the writes of its key",
	ruleWaitForAllKeys:        "a read of several keys waits for the writes of each",
	ruleUnknownTouchesAll:     "an entry with unknown keys touches all",
	ruleUnexaminedTouchesAll:  "so does an entry that was saved without a lease",
	ruleOldLogTouchesAll:      "and so does the log of an earlier process",
	ruleFilterKeepsGrantIndex: "a new holder applies what the leader had, for any key",
	ruleCheckDeadline:         "a read waits if an entry's time passes the deadline of its key",
	ruleKeepTimeUntilApplied:  "that time is kept until all entries are applied",
	ruleNoLockedDatabase:      "no read passes while a database is locked",
}

// entryKind is what an entry does. There are the keys a and b, and a has a deadline.
type entryKind int8

const (
	setA entryKind = iota + 1
	setB
	setBOverdue // its time is past the deadline of a
	flushAll
	lockDatabase // stops time until the next write
)

var entryKinds = [...]string{
	setA: "SET a", setB: "SET b", setBOverdue: "SET b after the deadline of a", flushAll: "FLUSHALL", lockDatabase: "a lock",
}

const filterEntriesMax = 3

// filterState is a leader and one holder. The lease itself is the subject of leaseState: here the
// leader waits for the holder from the first grant of a term on.
type filterState struct {
	log                   [filterEntriesMax + 1]entryKind // the leader's, from 1
	last, commit          int8
	waits                 bool
	grantIndex            int8
	saved, match, applied int8 // the holder's last entry, the last that the leader has too, and the last applied
	holds                 bool
	anyKeyIndex           int8
	indexByKey            [2]int8
	overdue               bool
	restarted, newTerm    bool
}

// after returns the values of a and b after n entries, as the indexes of their writes.
func (s *filterState) after(n int8) (values [2]int8, locked bool) {
	values = [2]int8{-1, -1}
	overdue := false
	for i := int8(1); i <= n; i++ {
		switch locked = s.log[i] == lockDatabase; s.log[i] {
		case setA:
			values[0] = i
		case setB, setBOverdue:
			values[1], overdue = i, overdue || s.log[i] == setBOverdue
		case flushAll:
			values = [2]int8{}
		}
		// The lock stops time just before the deadline, which log time then passes.
		if overdue = overdue || locked; overdue && !locked {
			values[0] = 0
		}
	}
	return values, locked
}

func (s *filterState) save(without filterRule) {
	index := s.match + 1
	kind := s.log[index]
	if s.holds && (s.applied >= s.saved || without == ruleKeepTimeUntilApplied) {
		s.overdue = false
	}
	switch {
	case !s.holds && without == ruleUnexaminedTouchesAll, s.holds && kind >= flushAll && without == ruleUnknownTouchesAll:
	case !s.holds, kind >= flushAll:
		s.anyKeyIndex = max(s.anyKeyIndex, index)
	default:
		key := min(kind, setB) - setA
		s.indexByKey[key], s.overdue = max(s.indexByKey[key], index), s.overdue || kind == setBOverdue
	}
	s.saved, s.match = index, index
}

// readIsStale reports whether the holder answers a read of keys, with other values than the
// committed ones.
func (s *filterState) readIsStale(without filterRule, keys ...int) bool {
	local, locked := s.after(s.applied)
	committed, _ := s.after(s.commit)
	index, differs := s.anyKeyIndex, false
	for i, key := range keys {
		if without != ruleWaitForKey && (i == 0 || without != ruleWaitForAllKeys) {
			index = max(index, s.indexByKey[key])
		}
		if key == 0 && local[0] != 0 && s.overdue && without != ruleCheckDeadline {
			return false
		}
		differs = differs || local[key] != committed[key]
	}
	if index = min(index, s.saved); without != ruleFilterKeepsGrantIndex {
		index = max(index, s.grantIndex)
	}
	return s.holds && s.applied >= index && (!locked || without == ruleNoLockedDatabase) && differs
}

func filterModel(without filterRule, entries int8) model[filterState] {
	return model[filterState]{
		next: func(state filterState, step func(string, filterState)) {
			s := &filterState{}
			do := func(action string, possible bool, change func()) {
				if *s = state; possible {
					change()
					step(action, *s)
				}
			}
			for kind := setA; kind <= lockDatabase; kind++ {
				do(entryKinds[kind], state.last < entries, func() { s.last++; s.log[s.last] = kind })
			}
			do("grant", !state.waits, func() { s.waits, s.grantIndex = true, s.last })
			do("the holder gets a grant", state.waits, func() { s.holds = true })
			do("the holder saves", state.match < state.last, func() { s.save(without) })
			do("commit", state.commit < state.last && (!state.waits || state.match > state.commit), func() { s.commit++ })
			do("the holder applies", state.applied < min(state.commit, state.match), func() { s.applied++ })
			do("the holder restarts", !state.restarted, func() {
				s.restarted, s.holds, s.overdue, s.anyKeyIndex, s.indexByKey = true, false, false, s.saved, [2]int8{}
				if without == ruleOldLogTouchesAll {
					s.anyKeyIndex = 0
				}
			})
			do("a new leader lacks the last entry", !state.newTerm && state.commit < state.last, func() {
				s.log[s.last] = 0
				s.last--
				s.newTerm, s.waits, s.holds, s.grantIndex, s.match = true, false, false, 0, min(s.match, s.last)
			})
		},
		stale: func(s filterState) bool {
			return s.readIsStale(without, 0) || s.readIsStale(without, 1) || s.readIsStale(without, 0, 1)
		},
	}
}

// TestFilterModel checks that a read which passes unapplied entries returns the committed values of
// all its keys. Every read then takes effect at one moment, so reads of different keys, on any
// members, are consistent with each other.
func TestFilterModel(t *testing.T) {
	filterModel(0, 2).mustBeSafe(t, "two entries")
	if *fullModel {
		filterModel(0, filterEntriesMax).mustBeSafe(t, "three entries")
	}
	for rule := ruleWaitForKey; int(rule) <= len(filterRules); rule++ {
		filterModel(rule, 2).mustFail(t, filterRules[rule])
	}
}
