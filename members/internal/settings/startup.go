package settings

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/conf"
)

// A joining node adopts the group's directives. A restart proposes the lines that were edited,
// unless another member has done that. An unchanged line that differs from the group's value is
// only noted in the log, and takes effect when every voter has such a note. With maxmemory 10 in
// all files:
//
//	CONFIG SET maxmemory 100
//	member 1 restarts            restarted/maxmemory/1 = "10" instead of "100"
//	member 2 restarts            restarted/maxmemory/2 = "10" instead of "100"
//	member 3 restarts            maxmemory = 10, and the notes are cleared
//
// Each member logs its note before it reads those of the others, so the last one sees them all.
// Any change of the directive clears its notes. Older members do not clear them, which is why a
// note also has the value that it would replace.
//
// Stock files list the defaults, so in a group an unchanged line with the default value never
// counts. The loss of a line that CONFIG REWRITE has added is only noted too, since another voter's
// file may state that value. On a single node every line counts, as in Redis.

func restartNotePrefix(name string) string { return "restarted/" + name + "/" }

func restartNoteName(name string, node uint64) string {
	return restartNotePrefix(name) + strconv.FormatUint(node, 10)
}

// loggedDirectives has the decoded pairs of the log.
type loggedDirectives map[string]string

func newLoggedDirectives(pairs [][2]string) loggedDirectives {
	logged := loggedDirectives{}
	for _, p := range decodeDirectives(pairs) {
		logged[p[0]] = p[1]
	}
	return logged
}

// editPrefix comes before the name of a directive. The value is its last edit: the number of its
// edits, a space, and the value of the line.
const editPrefix = "edited/"

func (l loggedDirectives) isLastEdit(name, value string) bool {
	_, edited, found := strings.Cut(l[editPrefix+name], " ")
	return found && edited == value
}

// newEdits returns the pairs that record this node's edits as the group's last ones.
func (l loggedDirectives) newEdits(h *configHistory) (pairs [][2]string) {
	for _, p := range l.inForce() {
		if name := p[0]; h.isNewEdit(name, l) {
			value, _ := h.line(name)
			number, _, _ := strings.Cut(l[editPrefix+name], " ")
			count, _ := strconv.Atoi(number)
			pairs = append(pairs, [2]string{editPrefix + name, strconv.Itoa(count+1) + " " + value})
		}
	}
	return pairs
}

// inForce returns the group's value of each shared directive.
func (l loggedDirectives) inForce() (pairs [][2]string) {
	defaults := conf.Default().View()
	for _, d := range conf.Directives() {
		if value, isLogged := l[d.Name]; IsShared(&d) && isLogged {
			pairs = append(pairs, [2]string{d.Name, value})
		} else if IsShared(&d) {
			pairs = append(pairs, [2]string{d.Name, defaults.Canonical(d.Name)})
		}
	}
	return pairs
}

// encodeChange returns the pairs that set directives and clear their notes.
func (l loggedDirectives) encodeChange(view *conf.View, changes [][2]string) [][2]string {
	pairs := encodeDirectives(view, changes)
	for _, entry := range slices.Sorted(maps.Keys(l)) {
		isNoteOf := func(p [2]string) bool { return strings.HasPrefix(entry, restartNotePrefix(p[0])) }
		if l[entry] != "" && slices.ContainsFunc(changes, isNoteOf) {
			pairs = append(pairs, [2]string{entry, ""})
		}
	}
	return pairs
}

// directiveStartup decides what one startup writes to the log.
type directiveStartup struct {
	history  *configHistory
	node     uint64
	voters   []uint64
	isSingle bool // there is no other member or shard
}

// plan returns the directives to change for the whole group, and this node's notes that the log
// lacks.
func (s *directiveStartup) plan(logged loggedDirectives) (changes, notes [][2]string) {
	if s.history.isJoining() {
		return nil, nil
	}
	defaults := conf.Default().View()
	for _, p := range logged.inForce() {
		name, value, standard := p[0], p[1], defaults.Canonical(p[0])
		given, isGiven := s.history.now[name]
		wanted, asks := s.history.line(name)
		note := ""
		if isGiven && given != value && given != standard {
			note = fmt.Sprintf("%q instead of %q", given, value)
		} else if !isGiven && value != standard {
			wanted, note = standard, s.removalNote(logged, name, value, standard)
		}
		disagrees := func(voter uint64) bool { return voter != s.node && logged[restartNoteName(name, voter)] != note }
		switch {
		case asks && wanted != value && (s.isSingle || s.history.isNewEdit(name, logged)),
			note != "" && slices.Contains(s.voters, s.node) && !slices.ContainsFunc(s.voters, disagrees):
			changes = append(changes, [2]string{name, wanted})
		case logged[restartNoteName(name, s.node)] != note:
			notes = append(notes, [2]string{restartNoteName(name, s.node), note})
		}
	}
	return changes, notes
}

// removalNote returns the note of a node whose file lacks a line. It has one only if it has lost a
// rewritten line with the group's value, or if a voter has noted such a loss.
func (s *directiveStartup) removalNote(logged loggedDirectives, name, value, standard string) string {
	note := fmt.Sprintf("%q instead of %q", standard, value)
	hasNoted := func(voter uint64) bool { return logged[restartNoteName(name, voter)] == note }
	hasLost := s.history.hasLostRewrite(name) && s.history.isRemoved(name, value)
	if s.history.resetsRemoved && (hasLost || slices.ContainsFunc(s.voters, hasNoted)) {
		return note
	}
	return ""
}

// Load reconciles this node's configuration with the log's at startup.
func (s *Settings) Load() error {
	logged, err := s.awaitLogged()
	if err != nil {
		return err
	}
	// Other shards copy the directives of the first, so a change here would last only for a moment.
	if t := s.machine.Slots(); t == nil || t.Suspended || t.Self == t.First() {
		if logged, err = s.proposeDirectives(logged); err != nil {
			return err
		}
	}
	if updates := s.memoryUpdates(logged); len(updates) > 0 {
		s.o.Submit(ConfigRequest(updates), nil) // startup does not wait for it
	}
	s.o.Conf.SetAvailableMemory(s.percentageBase(logged))
	return s.adopt(logged)
}

// IsSingleNode reports whether this node has no other member or shard to agree with.
func (s *Settings) IsSingleNode() bool {
	m := s.replica.Membership()
	return len(m.Voters)+len(m.Learners) == 1 && s.machine.Slots() == nil
}

// proposeDirectives writes the plan of this startup to the log, and returns the result.
func (s *Settings) proposeDirectives(logged loggedDirectives) (_ loggedDirectives, err error) {
	startup := directiveStartup{history: &s.history, node: s.replica.ID(), voters: s.replica.Membership().Voters,
		isSingle: s.IsSingleNode()}
	if _, notes := startup.plan(logged); len(notes) > 0 {
		if logged, err = s.logDirectives(notes); err != nil {
			return nil, err
		}
	}
	changes, _ := startup.plan(logged)
	if i := slices.IndexFunc(changes, func(p [2]string) bool { return p[0] == "databases" }); i >= 0 {
		_, isGiven := s.history.now["databases"]
		isMeant := isGiven && (s.history.isEdited("databases") || !s.o.Conf.View().IsDefault("databases"))
		if err := s.checkDatabaseCount(); err != nil && isMeant {
			return nil, err
		} else if err != nil { // the line was removed or is that of a stock file, but more databases are in use
			changes = slices.Delete(changes, i, i+1)
		}
	}
	edits := logged.newEdits(&s.history)
	if len(changes)+len(edits) == 0 {
		return logged, nil
	}
	next, err := s.logDirectives(append(logged.encodeChange(s.o.Conf.View(), changes), edits...))
	if err == nil {
		s.logChanged(changes, logged)
	}
	return next, err
}

func (s *Settings) logDirectives(pairs [][2]string) (loggedDirectives, error) {
	if err := s.o.SubmitAndWait(ConfigRequest(pairs)...); err != nil {
		return nil, err
	}
	return s.awaitLogged()
}

func (s *Settings) awaitLogged() (loggedDirectives, error) {
	defer s.machine.RUnlock()
	if !s.machine.AwaitRLock() { // the leader may be sending a snapshot just now
		return nil, errNoState
	}
	return newLoggedDirectives(s.machine.Space().Config()), nil
}

// Adopt gives a joining node the pairs of another member's log.
func (s *Settings) Adopt(pairs [][2]string) error { return s.adopt(newLoggedDirectives(pairs)) }

// adopt gives this node's configuration the group's values.
func (s *Settings) adopt(logged loggedDirectives) error {
	view := s.o.Conf.View()
	differing := slices.DeleteFunc(logged.inForce(), func(p [2]string) bool { return view.Canonical(p[0]) == p[1] })
	if err := s.o.Conf.Adopt(differing); err != nil {
		return fmt.Errorf("directives kept in the log do not fit this version: %w", err)
	}
	return nil
}

// KeepsGroupValue reports whether this startup will probably adopt a directive, whatever its own
// line says. It is for decisions that come before the log is read.
func (s *Settings) KeepsGroupValue(name string) bool {
	return s.node.HasPeers && !s.IsEdited(name)
}

// logChanged warns about directives that this startup has changed on all members. The initial
// directives of a new group do not count as changes.
func (s *Settings) logChanged(changed [][2]string, before map[string]string) {
	defaults := conf.Default().View()
	for _, p := range changed {
		was, known := before[p[0]]
		if !known {
			was = defaults.Canonical(p[0])
		}
		if known || s.hasWrites() {
			s.o.Log.Warn("This start changed a directive of the whole cluster. To keep a value that CONFIG SET has set, put it into "+
				"the configuration too", "directive", p[0], "was", was, "is", p[1])
		}
	}
}

func (s *Settings) hasWrites() bool {
	defer s.machine.RUnlock()
	return s.machine.RLock() && s.machine.Space().Store.Revision() > 0
}

// checkDatabaseCount refuses to lower the number of databases if a database beyond the new number
// has keys, as Redis does.
func (s *Settings) checkDatabaseCount() error {
	defer s.machine.RUnlock()
	if !s.machine.AwaitRLock() {
		return errNoState
	}
	count, space := s.o.Conf.Int("databases"), s.machine.Space()
	if count >= int64(space.DatabaseCount) {
		return nil
	}
	for _, db := range space.Store.View().Databases() {
		view := s.machine.View(db.Database, s.o.EstimateLogTime(), false)
		if int64(db.Database) >= count && view.Len() > 0 {
			return fmt.Errorf("Data file was created with a Redis server configured to handle more than %d databases: number %d has "+
				"keys; start without databases to keep the cluster's %d",
				count, db.Database, space.DatabaseCount)
		}
	}
	return nil
}
