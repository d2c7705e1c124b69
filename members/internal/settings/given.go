package settings

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/edits"
)

// The file DIRECTIVES records what the node last read from its configuration or wrote to it, for
// package edits.

// givenDirectives has the shared directives of a node's configuration, with canonical values.
type givenDirectives map[string]string

// Further entries of the file, which release 0.5.0 ignores.
const (
	rewrittenPrefix = "rewritten/" // before the name of a directive: what CONFIG REWRITE of release 0.6.0 wrote
	passedPrefix    = "passed/"    // before the name of a directive: the newest edit that its line has had and lost
	addedPrefix     = "added/"     // before the name of a directive: present if CONFIG REWRITE may have added its line
	usersEntry      = "node/users" // see accounts.Record
	usersEditEntry  = "node/users-edit"
	usersPartsEntry = "node/users-parts"
	sourceEntry     = "node/replicaof" // empty without a line; absent before release 0.13.0
	endedEntry      = "node/promoted"  // the replicaof line that CONFIG REWRITE has removed since the last startup
	joiningEntry    = "node/joining"   // present until the first startup in a group is complete
)

// noLine stands for a missing line, since a directive may have an empty value.
const noLine = "\x00"

// givenIn must be called before the configuration adopts any value of the group.
func givenIn(set *conf.Set) givenDirectives {
	given := givenDirectives{sourceEntry: set.String("replicaof")}
	for _, d := range conf.Directives() {
		if IsShared(&d) && (set.Given(d.Name) || !set.View().IsDefault(d.Name)) {
			given[d.Name] = set.View().Canonical(d.Name)
		}
	}
	return given
}

// configHistory is what this startup and the last one were given.
type configHistory struct {
	// These do not change after Settings.Plan.
	now  givenDirectives
	last givenDirectives // nil if it is not known
	path string

	resetsRemoved bool // reset-removed-directives

	mu    sync.Mutex
	saved givenDirectives // the content of the file
}

// load reads the file. A missing one is no error.
func (h *configHistory) load(dir string, set *conf.Set) error {
	h.now, h.path = givenIn(set), filepath.Join(dir, datadir.Directives)
	h.resetsRemoved = set.Bool("reset-removed-directives")
	text, err := os.ReadFile(h.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var last givenDirectives
	if err == nil {
		err = json.Unmarshal(text, &last)
	}
	if err == nil {
		last.markUnknownWriters()
		h.last, h.saved = maps.Clone(last), last
		for entry, value := range last {
			if name, ok := strings.CutPrefix(entry, rewrittenPrefix); ok {
				h.last[name] = value
			}
		}
	}
	return err
}

// markUnknownWriters completes a record from before release 0.13.0, which does not say whether
// CONFIG REWRITE has added a line.
func (g givenDirectives) markUnknownWriters() {
	if _, knowsWriters := g[sourceEntry]; knowsWriters {
		return
	}
	for _, d := range conf.Directives() {
		if _, isGiven := g[d.Name]; isGiven {
			g[addedPrefix+d.Name] = "yes"
		}
	}
}

// save changes the file.
func (h *configHistory) save(change func(entries givenDirectives)) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	entries := givenDirectives{}
	if maps.Copy(entries, h.saved); h.saved == nil {
		maps.Copy(entries, h.now) // or the next startup would take all lines for added ones
	}
	if change(entries); h.saved != nil && maps.Equal(entries, h.saved) {
		return nil
	}
	text, _ := json.Marshal(entries)
	if err := datadir.WriteAtomic(h.path, append(text, '\n')); err != nil {
		return err
	}
	h.saved = entries
	return nil
}

// beginJoin marks the node as joining, also for a startup that resumes an interrupted one.
func (h *configHistory) beginJoin() error {
	h.last = givenDirectives{joiningEntry: "yes"}
	return h.save(func(entries givenDirectives) {
		clear(entries)
		maps.Copy(entries, h.last)
	})
}

func (h *configHistory) isJoining() bool { return h.last[joiningEntry] != "" }

// line returns the value that this startup's configuration asks for. A removed line asks for the
// default.
func (h *configHistory) line(name string) (value string, asks bool) {
	if value, isGiven := h.now[name]; isGiven {
		return value, true
	}
	if _, wasGiven := h.last[name]; wasGiven && h.resetsRemoved {
		return conf.Default().View().Canonical(name), true
	}
	return "", false
}

// isEdited reports whether an operator has added, changed or removed a line since the last startup.
func (h *configHistory) isEdited(name string) bool {
	value, asks := h.line(name)
	old, wasGiven := h.last[name]
	return asks && h.last != nil && !h.isJoining() && (!wasGiven || old != value)
}

// isNewEdit is isEdited, except for an edit that the group has applied already. For a directive it
// remembers only the last one.
func (h *configHistory) isNewEdit(name string, logged loggedDirectives) bool {
	value, _ := h.line(name)
	line := edits.Setting{Value: value, WasEdit: logged.isLastEdit(name, value)}
	last, wasGiven := h.last[name]
	if !wasGiven {
		last = noLine
	}
	// A joining node may have had a line that never counted. Its removal asks for nothing.
	if _, isGiven := h.now[name]; !isGiven && logged[name] != last && !logged.isLastEdit(name, last) {
		return false
	}
	if h.hasLostRewrite(name) {
		return false
	}
	return h.isEdited(name) && edits.IsNew(line, edits.Record{Value: last, HadEdit: h.last[passedPrefix+name]}, logged[editPrefix+name])
}

// hasLostRewrite reports whether a line is gone that no operator may have written. That happens
// whenever a template replaces the file.
func (h *configHistory) hasLostRewrite(name string) bool {
	_, isGiven := h.now[name]
	return !isGiven && h.last[addedPrefix+name] != ""
}

// isRemoved reports whether the last startup had a line with this value, and this one has none.
func (h *configHistory) isRemoved(name, value string) bool {
	_, isGiven := h.now[name]
	old, wasGiven := h.last[name]
	return !isGiven && wasGiven && old == value
}

// ReadRecord reads the file DIRECTIVES of a data directory.
func (s *Settings) ReadRecord(dir string) {
	if err := s.history.load(dir, s.o.Conf); err != nil {
		s.o.Log.Warn("The file DIRECTIVES cannot be read, so all lines of the configuration count as unchanged", "err", err)
	}
}

// ForgetRecord ignores what ReadRecord has read.
func (s *Settings) ForgetRecord() { s.history.last = nil }

// Plan records how the node starts.
func (s *Settings) Plan(n Node) error {
	if s.node = n; n.IsJoining {
		return s.history.beginJoin()
	}
	return nil
}

// IsEdited reports whether an operator has added, changed or removed the line of a directive.
func (s *Settings) IsEdited(name string) bool { return !s.node.IsLocal && s.history.isEdited(name) }

// IsJoining reports whether this is the node's first startup in a group that existed without it.
func (s *Settings) IsJoining() bool { return s.history.isJoining() && !s.node.IsInitialMember }

// HasRecord reports whether an earlier startup has left the file DIRECTIVES.
func (s *Settings) HasRecord() bool { return s.history.last != nil }

// LastUsers returns what the last process has passed to RecordUsers.
func (s *Settings) LastUsers() (hash, hadEdit, parts string) {
	return s.history.last[usersEntry], s.history.last[usersEditEntry], s.history.last[usersPartsEntry]
}

// RecordUsers stores an accounts.Record.
func (s *Settings) RecordUsers(hash, hadEdit, parts string) {
	s.record(func(entries givenDirectives) {
		entries[usersEntry], entries[usersEditEntry], entries[usersPartsEntry] = hash, hadEdit, parts
	})
}

// SourceLines returns the values of replicaof at this startup and at the last one. They are equal
// if the last one is not known, or if a template has put back the line that CONFIG REWRITE removed.
func (s *Settings) SourceLines() (now, last string) {
	now = s.history.now[sourceEntry]
	isPutBack := now != "" && now == s.history.last[endedEntry]
	if last, isKnown := s.history.last[sourceEntry]; isKnown && !isPutBack {
		return now, last
	}
	return now, now
}

// RecordStartup records this startup's directives, after the group has taken the edited ones.
func (s *Settings) RecordStartup() { s.recordLines(s.history.now, false) }

// RecordRewrite records the lines that CONFIG REWRITE has written, so that the next startup does
// not take them for edits.
func (s *Settings) RecordRewrite() {
	lines := maps.Clone(s.o.Conf.Written())
	lines[sourceEntry] = lines["replicaof"]
	s.recordLines(lines, true)
}

func (s *Settings) recordLines(lines map[string]string, isRewrite bool) {
	logged, defaults := s.logged(), conf.Default().View()
	s.record(func(entries givenDirectives) {
		delete(entries, joiningEntry)
		if !isRewrite {
			delete(entries, endedEntry)
		} else if lines[sourceEntry] == "" && entries[sourceEntry] != "" {
			entries[endedEntry] = entries[sourceEntry]
		}
		if source, isKnown := lines[sourceEntry]; isKnown {
			entries[sourceEntry] = source
		}
		for _, d := range conf.Directives() {
			value, isGiven := lines[d.Name]
			old, wasGiven := entries[d.Name]
			if !wasGiven {
				old = defaults.Canonical(d.Name) // the last edit may have removed the line
			}
			if (wasGiven && !isGiven || isGiven && old != value) && logged.isLastEdit(d.Name, old) {
				entries[passedPrefix+d.Name] = logged[editPrefix+d.Name]
			}
			if !isGiven || !isRewrite && old != value {
				delete(entries, addedPrefix+d.Name)
			} else if isRewrite && !wasGiven && IsShared(&d) {
				entries[addedPrefix+d.Name] = "yes"
			}
			delete(entries, rewrittenPrefix+d.Name)
			if delete(entries, d.Name); isGiven && IsShared(&d) {
				entries[d.Name] = value
			}
		}
	})
}

func (s *Settings) record(change func(entries givenDirectives)) {
	if err := s.history.save(change); err != nil {
		s.o.Log.Warn("The file DIRECTIVES was not written, so the next start may propose the same lines again", "err", err)
	}
}
