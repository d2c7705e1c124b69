package redisfiles

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// The record has one of two names, and a clean stop renames it. A flag in the file would not do: a
// restored archive of the running node's directory would overwrite the flag, and look like a crash.
const (
	runningRecord = "REDIS-FILES.running"
	stoppedRecord = "REDIS-FILES.stopped"
)

// record is what the node knows about Redis' files. It is stored as JSON.
type record struct {
	// Own are the files that this node has written. Invariant: a file is on this list, durably,
	// before it gets its name.
	Own []fileVersion `json:"own"`
	// Inherited are the files that were there when the node began with its present data.
	Inherited []fileVersion `json:"inherited"`
	// DumpNames has dbfilename as of the last startup, and as of the clean stop after it if the
	// last dump has that name.
	DumpNames []string `json:"dump_names"`
	// Seed is the fingerprint of the dump at the first startup with keep-redis-files.
	Seed string `json:"seed"`
	// IsSeedReleasable is false if the import of that dump has skipped values.
	IsSeedReleasable bool `json:"seed_releasable"`
	// IsSeedSuperseded says that the dump has an earlier state of this node's data, as far as the
	// node can tell.
	IsSeedSuperseded bool `json:"seed_superseded"`
	// FirstAOF has the parts of the AOF that the node has imported, or has found next to its data
	// at the first startup with keep-redis-files. It is empty once a job has removed or replaced
	// the AOF. The two flags are like those of the seed.
	FirstAOF             []fileVersion `json:"first_aof"`
	FirstAOFWriteNanos   int64         `json:"first_aof_written"`
	IsFirstAOFReleasable bool          `json:"first_aof_releasable"`
	IsFirstAOFSuperseded bool          `json:"first_aof_superseded"`
	// Leftovers are automatic copies of the data before a reset, which the node has not imported.
	Leftovers []fileVersion `json:"leftovers"`
	// AsideFiles has the oldest first.
	AsideFiles []asideFile `json:"aside_files"`
	// Returned identifies the last dump that a full disk has moved back.
	Returned fileStamp `json:"returned"`
	// Dumps has one entry for each name, until somebody moves that dump away.
	Dumps []ownDump `json:"dumps"`
	// IsDumpFetched says that a client has fetched the dump after the last save, so that an import
	// prefers it to the AOF.
	IsDumpFetched bool `json:"dump_fetched"`
	// Outdated has the stamps of the files if the dump lacks changes that the AOF has, or that the
	// node had at its clean stop. Otherwise it is zero.
	Outdated fileStamps `json:"outdated"`

	Saved     Position  `json:"saved"` // the files have at least this state
	SavedAt   time.Time `json:"saved_at"`
	SavedDump string    `json:"saved_dump"` // the name of the dump with that state; "" if there is none
	SavedAOF  bool      `json:"saved_aof"`  // the AOF has that state
	Caveat    string    `json:"caveat"`     // see Node.Export

	HasSkipped bool   `json:"skipped"`     // the import has left out a part of Inherited
	SkippedIn  string `json:"skipped_in"`  // the folder to which those files were moved
	UnservedIn string `json:"unserved_in"` // the last folder with files that the node has never read
}

// readRecord returns the name under which it has found the record. A damaged record counts as none,
// so all files are then preserved.
func readRecord(dir string) (r record, name string) {
	for _, name := range []string{stoppedRecord, runningRecord} {
		var parsed record
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil {
			err = json.Unmarshal(text, &parsed)
		}
		if err == nil && !slices.ContainsFunc(parsed.Own, func(f fileVersion) bool { return !filepath.IsLocal(f.Name) }) {
			return parsed, name
		}
	}
	return record{}, ""
}

func (r *record) write(dir string) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return datadir.WriteAtomic(filepath.Join(dir, runningRecord), append(text, '\n'))
}

// renameRecord works on a full disk too. The record need not exist.
func renameRecord(dir, from, to string) error {
	err := os.Rename(filepath.Join(dir, from), filepath.Join(dir, to))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return errors.Join(err, datadir.Sync(dir))
}

// noteMissing makes the next save point replace a file that somebody has deleted.
func (r *record) noteMissing(s settings) {
	isMissingBase := func(f fileVersion) bool { return s.isBase(f.Name) && !datadir.Has(s.dir, f.Name) }
	lacksBase := slices.ContainsFunc(r.Own, isMissingBase) || datadir.Has(s.dir, s.baseMarker()) // a save may have pruned Own
	r.SavedAOF = r.SavedAOF && s.hasAOF() && !lacksBase
	if !datadir.Has(s.dir, r.SavedDump) {
		r.SavedDump = ""
	}
}

// noteOutdatedDump keeps the dump's earlier stamp, since the dump may have been restored already.
func (r *record) noteOutdatedDump(s settings) {
	now := s.stamps()
	now.Dump = cmp.Or(r.Outdated.Dump, now.Dump)
	r.Outdated = now
}

// isDumpRestored reports whether an outdated dump was replaced, if only by a copy of itself. If the
// AOF has changed in the same way, somebody has copied the whole volume.
func (r *record) isDumpRestored(s settings) bool {
	then, now := r.Outdated, s.stamps()
	switch {
	case then.Dump == fileStamp{} || then.Dump == now.Dump:
		return false
	case then.AOF == now.AOF || now.AOF == fileStamp{}:
		return true
	}
	return now.AOF.hasTimeOf(then.AOF) && !now.Dump.hasTimeOf(then.Dump)
}

// isOnlyDumpTouched reports whether something like `cp -p` has happened to an outdated dump, and
// nothing to the AOF. That is a weak sign of a restore, so it counts only for an import.
func (r *record) isOnlyDumpTouched(s settings) bool {
	then, now := r.Outdated, s.stamps()
	if then.DumpChangeNanos == 0 || now.DumpChangeNanos == 0 || now.AOFChangeNanos == 0 {
		return false
	}
	return then.DumpChangeNanos != now.DumpChangeNanos && then.AOFChangeNanos == now.AOFChangeNanos
}

// isOwn reports whether a file may be deleted.
func (k *Keeper) isOwn(f fileVersion) bool {
	return f.Fingerprint == emptyFile || slices.Contains(k.record.Own, f)
}

func (k *Keeper) areOwn(files []fileVersion) bool {
	return !slices.ContainsFunc(files, func(f fileVersion) bool { return !k.isOwn(f) })
}

// changedAmong returns the names of the files that may have data which this node has not seen.
func (k *Keeper) changedAmong(files []fileVersion) (names []string) {
	for _, f := range files {
		if !k.isOwn(f) && !slices.Contains(k.record.Inherited, f) && f.Fingerprint != unreadableFile {
			names = append(names, f.Name)
		}
	}
	return names
}

// recordStop lets the next startup refuse files that change from now on. If some have changed
// already, or cannot be compared, that startup only warns.
func (k *Keeper) recordStop(s settings, position Position) {
	if s.isAOFInUse() {
		return
	}
	if k.record.unsavedChanges(position, s.withDump()) > 0 {
		k.record.noteOutdatedDump(s)
	}
	if then := k.statesAtStart[s.dumpName]; k.isDumpPutInPlace(s, ByShutdown) { // so that an import notices that
		k.record.noteOutdatedDump(s)
		k.record.Outdated.Dump = cmp.Or(k.record.dumpNamed(s.dumpName).Stamp, then.stamp)
		k.record.Outdated.DumpChangeNanos = then.changeNanos
	}
	files := s.withDump().scan()
	if len(k.changedAmong(files)) > 0 || slices.ContainsFunc(files, func(f fileVersion) bool { return f.Fingerprint == unreadableFile }) {
		return
	}
	// The next startup may have appendonly, so an AOF that nobody has used counts as unchanged too.
	if !s.writesAOF {
		s.writesDump, s.writesAOF = false, true
		files = append(files, s.scan()...)
	}
	// The next startup may have another dbfilename, so dumps of other names stay on the record.
	if k.lastDumpName == s.dumpName {
		k.record.DumpNames = append(k.record.DumpNames, s.dumpName)
	}
	isObsolete := func(f fileVersion) bool {
		isOtherDump := f.Name != s.dumpName && f.Name != s.aofName && filepath.Dir(f.Name) == "."
		return !isOtherDump || !datadir.Has(s.dir, f.Name)
	}
	own := slices.DeleteFunc(slices.Clone(k.record.Own), isObsolete)
	inherited := slices.DeleteFunc(k.record.Inherited, isObsolete)
	for _, f := range files {
		if k.isOwn(f) {
			own = append(own, f)
		} else {
			inherited = append(inherited, f)
		}
	}
	k.record.Own, k.record.Inherited = own, inherited
	err := k.record.write(k.dir)
	if err == nil {
		err = renameRecord(k.dir, runningRecord, stoppedRecord)
	}
	if err != nil {
		k.log.Warn("The clean stop was not recorded, so the next startup only warns if Redis' files have changed", "err", err)
	}
}
