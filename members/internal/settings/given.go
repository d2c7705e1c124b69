package settings

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/edits"
)

// The file DIRECTIVES has the node's edits.Record, as a JSON object. It has the value of each line
// under the name of its directive, and these further entries.
const (
	passedPrefix     = "passed/"    // before a name: edits.Line.HadEdit
	originalPrefix   = "original/"  // before a name: edits.Line.Original, if CONFIG REWRITE has changed the line
	addedPrefix      = "added/"     // before a name: the loss of the line is no edit
	rewrittenPrefix  = "rewritten/" // before a name: what CONFIG REWRITE of release 0.6.0 wrote
	sourceEntry      = "node/replicaof"
	originalsEntry   = "node/originals" // absent up to release 0.13.0, which does not know originalPrefix
	promotedEntry    = "node/promoted"  // the Original of sourceEntry in release 0.13.0
	joiningEntry     = "node/joining"   // present until the first startup in a group is complete
	usersEntry       = "node/user-lines"
	usersHashesEntry = "node/users-parts" // what releases up to 0.13.0 have instead of usersEntry
)

// recordFile is the file DIRECTIVES.
type recordFile struct {
	path string

	mu      sync.Mutex
	entries map[string]string // nil if there is no file; never changed in place
}

// lineNames returns the names of all lines that the record may have.
func lineNames() []string {
	names := []string{sourceEntry}
	for _, p := range loggedDirectives(nil).inForce() {
		names = append(names, p[0])
	}
	return names
}

// linesOf takes the result of conf.Set.Written.
func linesOf(written map[string]string) map[string]string {
	lines := map[string]string{}
	for _, name := range lineNames() {
		if value, ok := written[name]; ok {
			lines[name] = value
		}
	}
	if source := written["replicaof"]; source != "" {
		lines[sourceEntry] = source
	}
	return lines
}

// decodeRecord takes the lines of this startup for what earlier releases have not recorded.
func decodeRecord(entries, now map[string]string) edits.Record {
	_, isSince13 := entries[sourceEntry]
	isAdded := func(name string) bool { return entries[addedPrefix+name] != "" }
	mayBeRewritten := entries[originalsEntry] == "" && slices.ContainsFunc(lineNames(), isAdded)
	record := edits.Record{}
	for _, name := range lineNames() {
		value, hasLine := entries[rewrittenPrefix+name]
		if !hasLine {
			value, hasLine = entries[name]
		}
		if name == sourceEntry && !isSince13 {
			value = now[name]
		}
		if name == sourceEntry && value == "" || name != sourceEntry && !hasLine {
			value = edits.Missing
		}
		original, isRewritten := entries[originalPrefix+name]
		switch {
		case name == sourceEntry && entries[promotedEntry] != "":
			original = entries[promotedEntry]
		case isAdded(name), !isSince13 && name != sourceEntry: // CONFIG REWRITE may have added it
			original = edits.Missing
		case mayBeRewritten && value != edits.Missing && name != sourceEntry:
			original = edits.Unknown
		case !isRewritten:
			original = value
		}
		if value != edits.Missing || original != edits.Missing || entries[passedPrefix+name] != "" {
			record[name] = edits.Line{Value: value, Original: original, HadEdit: entries[passedPrefix+name]}
		}
	}
	return record
}

func encodeRecord(entries map[string]string, record edits.Record) {
	maps.DeleteFunc(entries, func(entry, _ string) bool { return !strings.HasPrefix(entry, "node/user") && entry != joiningEntry })
	entries[sourceEntry], entries[originalsEntry] = "", "yes"
	for name, line := range record {
		if line.Value != edits.Missing {
			entries[name] = line.Value
		}
		if line.HadEdit != "" {
			entries[passedPrefix+name] = line.HadEdit
		}
		switch line.Original {
		case line.Value:
		case edits.Missing:
			entries[addedPrefix+name] = "yes"
		default:
			entries[originalPrefix+name] = line.Original
		}
	}
}

func (f *recordFile) current() map[string]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.entries
}

// change writes the file. A new one begins with the lines of this startup, or the next startup
// would take them all for added ones.
func (f *recordFile) change(now map[string]string, change func(entries map[string]string)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	entries := map[string]string{}
	if maps.Copy(entries, f.entries); f.entries == nil {
		c := edits.Comparison{Now: now}
		encodeRecord(entries, c.Read(c.Changed()))
	}
	if change(entries); f.entries != nil && maps.Equal(entries, f.entries) {
		return nil
	}
	text, _ := json.Marshal(entries)
	if err := datadir.WriteAtomic(f.path, append(text, '\n')); err != nil {
		return err
	}
	f.entries = entries
	return nil
}

// ReadRecord reads the file DIRECTIVES of a data directory. It must be called before the
// configuration adopts any value of the group.
func (s *Settings) ReadRecord(dir string) {
	given, view := map[string]string{}, s.o.Conf.View()
	for _, d := range conf.Directives() {
		if s.o.Conf.Given(d.Name) || !view.IsDefault(d.Name) {
			given[d.Name] = view.Canonical(d.Name)
		}
	}
	s.now, s.file.path = linesOf(given), filepath.Join(dir, datadir.Directives)
	s.isRestored = datadir.Has(dir, datadir.Restored)
	text, err := os.ReadFile(s.file.path)
	if err == nil {
		err = json.Unmarshal(text, &s.last)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.o.Log.Warn("The file DIRECTIVES cannot be read, so this start cannot tell which lines were edited", "err", err)
		s.last = nil
	}
	s.file.entries = s.last
}

// ForgetRecord ignores what ReadRecord has read.
func (s *Settings) ForgetRecord() { s.last, s.file.entries = nil, nil }

// Plan records how the node starts. A join is marked, for a startup that resumes an interrupted
// one.
func (s *Settings) Plan(n Node) error {
	if s.node = n; !n.IsJoining {
		return nil
	}
	s.ForgetRecord()
	s.last = map[string]string{joiningEntry: "yes"}
	return s.file.change(s.now, func(entries map[string]string) { maps.Copy(entries, s.last) })
}

// IsJoining reports whether this is the node's first startup in a group that existed without it.
func (s *Settings) IsJoining() bool { return s.last[joiningEntry] != "" && !s.node.IsInitialMember }

// IsRestart reports whether an earlier startup has recorded its lines.
func (s *Settings) IsRestart() bool { return s.last != nil && s.last[joiningEntry] == "" }

// LastUsers returns what the last process has passed to RecordUsers. Releases up to 0.13.0 have
// left only hashes.
func (s *Settings) LastUsers() (record, hashes string) {
	return s.last[usersEntry], s.last[usersHashesEntry]
}

// RecordUsers stores the record of package accounts.
func (s *Settings) RecordUsers(record string) {
	s.record(func(entries map[string]string) { entries[usersEntry] = record })
}

// recordLines replaces the record by the result of comparing it with some lines.
func (s *Settings) recordLines(now map[string]string, next func(edits.Comparison) edits.Record) {
	logged := s.logged()
	s.record(func(entries map[string]string) { encodeRecord(entries, next(s.compare(entries, now, logged))) })
}

func (s *Settings) record(change func(entries map[string]string)) {
	if err := s.file.change(s.now, change); err != nil {
		s.o.Log.Warn("The file DIRECTIVES was not written, so the next start may propose the same lines again", "err", err)
	}
}
