package redisfiles

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// An operator asks for an import over the node's data by creating importMarker. A flag would stay
// in the command line, and import again after a crash. A tool would lack the node's directives.
const (
	importMarker   = "IMPORT-REDIS-FILES"
	replacedPrefix = "before-import-"
	folderTime     = "20060102-150405.000"
)

// Open compares Redis' files with the record, before the node's data are opened. The caller must
// have locked the data directory. Open returns nil without keep-redis-files.
func Open(set *conf.Set, log *slog.Logger) (*Keeper, error) {
	dir := set.String("dir")
	if !set.Bool("keep-redis-files") {
		return nil, renameRecord(dir, stoppedRecord, runningRecord) // SAVE is going to bypass the record
	}
	k := &Keeper{conf: set, log: log, dir: dir, isSingle: isSingleNode(set), stop: make(chan struct{}), link: os.Link}
	return k, k.open()
}

func (k *Keeper) open() error {
	s := settingsOf(k.conf).withDump()
	var recordName string
	k.record, recordName = readRecord(k.dir)
	k.record.noteReturnedDumps(k.dir)
	refuses := recordName == stoppedRecord && k.isSingle && k.hasNewContent(s)
	// A restore of the latest dump shows only in its stamp. Without an AOF, a copy of the whole
	// volume looks the same, which is why that is no reason to refuse.
	mayImport := datadir.Has(k.dir, importMarker) || !datadir.HasFiles(k.dir)
	if mayImport || datadir.Has(k.dir, datadir.Importing) {
		k.noteReset(s)
	}
	// Redis restores a backup if it starts with the backup's name.
	mayBeBackup := !slices.Contains(k.record.DumpNames, s.dumpName)
	isDump := func(f fileVersion) bool { return f.Name == s.dumpName }
	if mayBeBackup {
		k.record.forgetDump(s.dumpName)
	}
	if r := &k.record; mayBeBackup || r.isDumpRestored(s) || mayImport && (r.prefersFetchedDump(s) || r.isOnlyDumpTouched(s)) {
		r.Own = slices.DeleteFunc(r.Own, isDump)
	}
	if r := &k.record; mayImport && !k.prefersFirstAOF(s) && (r.isDumpRestored(s) || r.isOnlyDumpTouched(s)) {
		r.Inherited = slices.DeleteFunc(r.Inherited, isDump)
	}
	if err := k.prepareImport(s); err != nil {
		return fmt.Errorf("cannot import Redis' files as %q asks: %w", s.path(importMarker), err)
	}
	k.isNewNode = !datadir.HasFiles(k.dir) || datadir.Has(k.dir, datadir.Importing)
	if k.isNewNode {
		err := errors.Join(renameRecord(k.dir, stoppedRecord, runningRecord), k.dropReleasedAOF(s), k.preferRestoredDump(s))
		k.allowReleaseOfObsolete(s) // the import may need their space
		return err
	}
	k.changed = k.changedAmong(s.scan())
	if refuses {
		return refusal(s, k.changed)
	}
	if k.isSeededAgain(s) {
		k.record.SavedDump = ""
	}
	return nil
}

// hasNewContent reports whether a file has changed in a way that the node must not ignore.
func (k *Keeper) hasNewContent(s settings) bool {
	s.writesDump = !k.isSeededAgain(s) && !isSymlink(s.path(s.dumpName)) // its target belongs to a job
	return len(k.changedAmong(s.scan())) > 0
}

// isSeededAgain reports whether the first dump is back, next to an AOF. Some containers copy it in
// at each startup, and rely on Redis to ignore it then.
func (k *Keeper) isSeededAgain(s settings) bool {
	return s.writesAOF && s.hasAOF() && len(k.record.Own) > 0 && k.record.Seed == fingerprint(s.path(s.dumpName))
}

// overruled returns the files that an import must not find. It reads either the dump or the AOF, so
// if only one of the two has changed, the other has to go. Without a record, the AOF may be from
// before the node's first startup, and the dump from a later SAVE.
func (k *Keeper) overruled(s settings, files []fileVersion) (overruled []fileVersion) {
	changed := k.changedAmong(files)
	if k.record.Saved.GroupID == 0 && s.isDumpNewer() {
		changed = []string{s.dumpName}
	}
	for _, f := range files {
		isSameKind := func(name string) bool { return s.isSameFormat(name, f.Name) }
		if len(changed) > 0 && !slices.ContainsFunc(changed, isSameKind) {
			overruled = append(overruled, f)
		}
	}
	return overruled
}

func (s settings) isDumpNewer() bool {
	return redisdir.IsDumpNewer(s.dir, redisdir.FileNames{RDBFile: s.dumpName, AppendFile: s.aofName, AppendDir: s.aofDir})
}

// preferRestoredDump makes a first startup import a restored dump instead of the node's own AOF.
// That AOF still has the data that the restore is meant to replace.
func (k *Keeper) preferRestoredDump(s settings) error {
	if isJoining(k.conf) || len(k.record.Own) == 0 {
		return nil
	}
	folder := replacedPrefix + time.Now().UTC().Format(folderTime)
	overruled := slices.DeleteFunc(k.overruled(s, s.scan()), func(f fileVersion) bool { return k.outlastsReset(s, f) })
	if len(overruled) > 0 {
		k.record.noteOverruled(s, overruled, folder)
		_ = k.record.write(k.dir) // the import may be interrupted
	}
	for _, f := range overruled {
		if err := moveInto(s, folder, f.Name); err != nil {
			return err
		}
	}
	switch {
	case len(overruled) > 0:
		k.log.Warn("Only some of Redis' files were replaced, so the others are set aside", "files", namesOf(overruled),
			"folder", s.path(folder))
	case k.record.Outdated.Dump != (fileStamp{}) && s.writesAOF && s.hasAOF() && datadir.Has(s.dir, s.dumpName):
		k.log.Warn("The dump is older than the append-only file, so it is ignored, as in Redis. To restore the dump, stop the node, "+
			"move the append-only file away, and create the file "+importMarker, "append_only_file", s.path(s.aofRoot()))
	}
	return nil
}

// prepareImport moves the node's data into a folder if importMarker exists, so that this startup is
// a first one. The marker goes last, and names the folder by its time, so the startup after a crash
// continues the move.
func (k *Keeper) prepareImport(s settings) error {
	marker, err := os.Stat(s.path(importMarker))
	if err != nil {
		return nil
	}
	files := s.scan()
	hasData := func(f fileVersion) bool { return f.Fingerprint != emptyFile }
	switch {
	case !k.isSingle || len(k.conf.List("replicaof")) > 0:
		return errors.New("a member of a group, or a replica, gets its data from other nodes; remove that file")
	case !slices.ContainsFunc(files, hasData):
		return errors.New("there are none; remove that file")
	}
	folder := replacedPrefix + marker.ModTime().UTC().Format(folderTime)
	names := []string{datadir.Directives, datadir.Damaged, datadir.PanicLog}
	if datadir.HasFiles(k.dir) {
		// After a crash, one of the two may have moved already.
		if err := datadir.CheckMovable(k.dir); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("%s or %s is a link or a mount point; move everything out of both", datadir.Raft, datadir.Data)
		}
		names = append([]string{datadir.Raft, datadir.Data}, names...)
	}
	names = append(names, namesOf(k.overruled(s, files))...)
	var steps []func() error
	for _, name := range names {
		steps = append(steps, func() error { return moveInto(s, folder, name) })
	}
	k.log.Warn("Setting this node's data aside to import Redis' files. Delete the folder when you no longer need it",
		"folder", s.path(folder))
	return k.run(append(steps, func() error { return datadir.Remove(k.dir, importMarker) }))
}

func moveInto(s settings, folder, name string) error {
	if !datadir.Has(s.dir, name) {
		return nil
	}
	target := filepath.Join(s.dir, folder, name)
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	return errors.Join(rename(s.path(name), target), datadir.Sync(filepath.Dir(s.path(name))))
}

// begin decides what the files lack, and records that the node runs.
func (k *Keeper) begin(node Node, imported Import) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.node, k.isStarted = node, true
	s, r := settingsOf(k.conf), &k.record
	k.statesAtStart = s.states()
	position, _ := node.Position()
	hasRecord := r.Saved.GroupID == position.GroupID
	isUpgrade := r.Saved.GroupID == 0 && !k.isNewNode
	if !hasRecord {
		*r = k.recordOfNewGroup(s, position, imported)
	}
	if isUpgrade {
		r.noteSeed(s, imported, isUpgrade)
	}
	r.DumpNames = []string{s.dumpName}
	if r.Outdated.Dump != (fileStamp{}) {
		r.Outdated = s.stamps()
	}
	if (k.isNewNode || imported.Path != "") && !hasRecord {
		k.changed = nil
		r.Inherited = slices.DeleteFunc(s.withDump().scan(), func(f fileVersion) bool { return slices.Contains(r.Own, f) })
		s.writesDump = imported.Path == s.path(s.dumpName)
		s.writesAOF = imported.Path == s.path(s.aofRoot())
		isSeed := func(f fileVersion) bool { return f.Name == s.dumpName && !slices.Contains(r.Leftovers, f) }
		if slices.ContainsFunc(r.Inherited, isSeed) {
			r.noteSeed(s, imported, isUpgrade)
		}
		r.markSaved(position, s, time.Now())
	} else {
		r.Saved.ChangeCount = position.ChangeCount
	}
	if err := errors.Join(renameRecord(k.dir, stoppedRecord, runningRecord), r.write(k.dir)); err != nil {
		k.log.Warn("The record of Redis' files was not written", "err", err)
	}
	k.allowRelease(s)
	k.publishWarnings()
}
