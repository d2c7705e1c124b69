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
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// An operator asks for an import over the node's data by creating importMarker. A flag would stay
// in the command line, and import again after a crash. A tool would lack the node's directives.
const (
	importMarker   = "IMPORT-REDIS-FILES"
	replacedPrefix = "before-import-"
)

// Open compares Redis' files with the record, before the node's data are opened. The caller must
// have locked the data directory. Open returns nil without keep-redis-files.
func Open(set *conf.Set, log *slog.Logger) (*Keeper, error) {
	dir := set.String("dir")
	if !set.Bool("keep-redis-files") {
		return nil, renameRecord(dir, stoppedRecord, runningRecord) // SAVE is going to bypass the record
	}
	k := &Keeper{conf: set, log: log, dir: dir, isSingle: isSingleNode(set), stop: make(chan struct{})}
	return k, k.open()
}

func (k *Keeper) open() error {
	s := settingsOf(k.conf).withDump()
	var recordName string
	k.record, recordName = readRecord(k.dir)
	if err := k.prepareImport(s); err != nil {
		return fmt.Errorf("cannot import Redis' files as %q asks: %w", s.path(importMarker), err)
	}
	k.isNewNode = !datadir.HasFiles(k.dir) || datadir.Has(k.dir, datadir.Importing)
	if k.isNewNode {
		return renameRecord(k.dir, stoppedRecord, runningRecord)
	}
	k.changed = k.changedAmong(s.scan())
	if len(k.changed) > 0 && recordName == stoppedRecord && k.isSingle {
		return refusal(s, k.changed)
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
	folder := replacedPrefix + marker.ModTime().UTC().Format("20060102-150405.000")
	names := []string{datadir.Directives, datadir.Damaged, datadir.PanicLog}
	if datadir.HasFiles(k.dir) {
		// After a crash, one of the two may have moved already.
		if err := datadir.CheckMovable(k.dir); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("%s or %s is a link or a mount point; move everything out of both", datadir.Raft, datadir.Data)
		}
		names = append([]string{datadir.Raft, datadir.Data}, names...)
	}
	// An import reads either the dump or the AOF. If only one of them has changed, it must be that.
	changed := k.changedAmong(files)
	for _, f := range files {
		isSameKind := func(name string) bool { return s.isSameKind(name, f.Name) }
		if len(changed) > 0 && !slices.ContainsFunc(changed, isSameKind) {
			names = append(names, f.Name)
		}
	}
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
	position, _ := node.Position()
	hasRecord := r.Saved.GroupID == position.GroupID
	if !hasRecord { // the files of an earlier group may be all that is left of it
		*r = record{Inherited: slices.Concat(r.Inherited, r.Own), Saved: position, SavedAt: time.Now(), HasSkipped: imported.HasSkipped}
	}
	switch {
	case k.isNewNode && !hasRecord:
		r.Inherited = s.withDump().scan()
		s.writesDump = imported.Path == s.path(s.dumpName)
		s.writesAOF = imported.Path == s.path(s.aofRoot())
		r.markSaved(position, s, time.Now())
	case hasRecord && len(k.changed) > 0: // they may be newer, so only new writes are a reason to replace them
		r.markSaved(position, s, time.Now())
	default:
		r.Saved.ChangeCount = position.ChangeCount
	}
	if err := errors.Join(renameRecord(k.dir, stoppedRecord, runningRecord), r.write(k.dir)); err != nil {
		k.log.Warn("The record of Redis' files was not written", "err", err)
	}
	k.publishWarnings()
}
