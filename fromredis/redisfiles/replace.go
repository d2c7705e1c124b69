package redisfiles

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// A save has these steps. After a crash between any two, Redis finds complete files, old or new.
//
//  1. Write the new files under temporary names.
//  2. Link the old files into a folder, unless this node has written them: see aside.go.
//  3. Add the new files to the record.
//  4. Rename them. The manifest is the last, and makes Redis read the new parts of the AOF.
//  5. Remove the old parts, and take them off the record.
//
// A dump that cannot be linked is moved in step 4, so a crash may leave it only in the folder.
//
// The AOF has an RDB file as its base, and no commands.

const tempPattern = "redis-files-*.unfinished"

// newFile is a file that a save writes.
type newFile struct {
	name  string
	isRDB bool
	text  string // the content of any other file
	temp  *os.File
}

// plan returns the files of a save, in the order in which they get their names. The parts of the
// node's own AOF keep their names, so that a backup job never copies a manifest without its base.
func (k *Keeper) plan(s settings, old []fileVersion) (files []*newFile) {
	if s.writesDump {
		files = append(files, &newFile{name: s.dumpName, isRDB: true})
	}
	if !s.writesAOF {
		return files
	}
	if s.aofRoot() != s.aofDir {
		return append(files, &newFile{name: s.aofName, isRDB: true})
	}
	number := uint64(1)
	for _, f := range old {
		number = max(number, s.partNumber(f.Name))
	}
	if slices.ContainsFunc(old, func(f fileVersion) bool { return f.Name != s.dumpName && !k.isOwn(f) }) {
		number++
	}
	return append(files, s.planAOF(number)...)
}

// planAOF returns the base, the file of commands, and the manifest.
func (s settings) planAOF(number uint64) []*newFile {
	base, incr := fmt.Sprintf("%s.%d.base.rdb", s.aofName, number), fmt.Sprintf("%s.%d.incr.aof", s.aofName, number)
	manifest := fmt.Sprintf("file %s seq %d type b\nfile %s seq %[2]d type i\n", quoteInManifest(base), number, quoteInManifest(incr))
	return []*newFile{{name: filepath.Join(s.aofDir, base), isRDB: true}, {name: filepath.Join(s.aofDir, incr)},
		{name: s.manifestName(), text: manifest}}
}

func (k *Keeper) writeFiles(s settings, by Trigger) error {
	position, err := k.checkSavable(s, by)
	if err != nil {
		return err
	}
	files := k.plan(s, s.scan())
	defer removeTemps(files)
	caveat, err := k.writeTemps(s, files, by)
	if err != nil {
		return err
	}
	// Much may have happened during a long export.
	if _, err := k.checkSavable(s, by); err != nil {
		return err
	}
	k.noteMissing(s)
	k.releasable.forbid()
	defer k.allowRelease(s)
	old := s.scan()
	var dumpTarget string
	steps := []func() error{
		func() (err error) {
			dumpTarget, err = k.setAside(s, old)
			return err
		},
		func() error { return k.recordNew(s, files) },
	}
	for _, f := range files {
		steps = append(steps, func() error {
			if f.name == s.dumpName && dumpTarget != "" {
				return moveAsideAndRename(f.temp.Name(), s.path(f.name), dumpTarget)
			}
			return rename(f.temp.Name(), s.path(f.name))
		})
	}
	for _, f := range old {
		if !slices.ContainsFunc(files, func(n *newFile) bool { return n.name == f.Name }) {
			steps = append(steps, func() error { return datadir.Remove(filepath.Split(s.path(f.Name))) })
		}
	}
	if err := k.run(steps); err != nil {
		return err
	}
	k.wasReleased.Store(false)
	k.record.Caveat = caveat
	k.record.noteDump(s)
	if s.writesDump {
		k.lastDumpName = s.dumpName
		_ = os.Remove(s.path(releaseMarker(s.dumpName))) // it exists only after a full disk
	} else {
		k.record.noteOutdatedDump(s)
	}
	if s.writesAOF {
		_ = os.Remove(s.path(s.baseMarker())) // it exists only after a full disk
	}
	k.forget(old, len(files))
	k.changed = k.changedAmong(s.withDump().scan())
	k.record.markSaved(position, s, time.Now())
	return k.record.write(k.dir)
}

// writeOneAtATime needs space for only one new file. The AOF comes first, since Redis reads that.
// One file with two names would need less still, but a job that writes to the dump would then
// destroy the AOF.
func (k *Keeper) writeOneAtATime(s settings, by Trigger) (aofErr, err error) {
	if err := k.writeFiles(s.onlyAOF(), by); err != nil {
		return err, err
	}
	if by == ByClient { // the dump of a client's request could take the space of the new AOF
		return nil, nil
	}
	position := k.record.Saved
	if err := k.writeFiles(s.withoutAOF(), by); err != nil {
		return nil, err
	}
	k.record.markSaved(position, s, time.Now())
	return nil, k.record.write(k.dir)
}

func (k *Keeper) checkSavable(s settings, by Trigger) (Position, error) {
	position, isComplete := k.node.Position()
	switch {
	case !isComplete:
		return position, errIncomplete
	case k.isSingle && datadir.Has(k.dir, importMarker):
		return position, errImportPending
	case s.isAOFInUse():
		return position, errInUse
	case by != ByClient && k.isAOFReplaced(s, by):
		return position, errAOFReplaced
	}
	return position, nil
}

func (k *Keeper) run(steps []func() error) error {
	for _, step := range steps {
		err := step()
		if err == nil && k.afterStep != nil {
			err = k.afterStep()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (k *Keeper) writeTemps(s settings, files []*newFile, by Trigger) (caveat string, err error) {
	var rdbFiles []*os.File
	for _, f := range files {
		folder := filepath.Dir(s.path(f.name))
		if err := os.MkdirAll(folder, 0o700); err != nil {
			return "", err
		}
		f.temp, err = os.CreateTemp(folder, tempPattern)
		if err != nil {
			return "", err
		}
		copyPermissions(f.temp, s.path(f.name), s.path(s.manifestName()))
		if _, err := f.temp.WriteString(f.text); err != nil {
			return "", err
		}
		if f.isRDB {
			rdbFiles = append(rdbFiles, f.temp)
		}
	}
	caveat, err = k.node.Export(rdbFiles, by)
	for _, f := range files {
		if err == nil {
			err = f.temp.Sync()
		}
	}
	return caveat, err
}

// copyPermissions gives a file the owner, group and mode of the first model that exists, as far as
// this process may. A backup job, or Redis, may run as another user.
func copyPermissions(file *os.File, models ...string) {
	for _, path := range models {
		info, err := os.Stat(path)
		if err != nil {
			continue
		}
		owner, mode := info.Sys().(*syscall.Stat_t), info.Mode().Perm()|0o600
		if err := file.Chown(-1, int(owner.Gid)); err != nil {
			mode &^= 0o070 // meant for another group
		}
		_ = file.Chmod(mode)
		_ = file.Chown(int(owner.Uid), -1)
		return
	}
}

func removeTemps(files []*newFile) {
	for _, f := range files {
		if f.temp != nil {
			f.temp.Close()
			os.Remove(f.temp.Name())
		}
	}
}

// RemoveLeftovers deletes the temporary files of a save that was interrupted. The caller must have
// locked the data directory.
func RemoveLeftovers(dir, aofDir string) {
	for _, name := range tempNames(dir, aofDir) {
		_ = os.Remove(filepath.Join(dir, name))
	}
}

func tempNames(dir, aofDir string) (names []string) {
	for _, folder := range []string{".", aofDir} {
		entries, _ := os.ReadDir(filepath.Join(dir, folder))
		for _, e := range entries {
			if isTemp, _ := filepath.Match(tempPattern, e.Name()); isTemp {
				names = append(names, filepath.Join(folder, e.Name()))
			}
		}
	}
	return names
}

// recordNew also drops the files that failed saves have recorded, and never renamed.
func (k *Keeper) recordNew(s settings, files []*newFile) error {
	if s.writesDump { // after a crash, the new dump must not look like a restored one
		k.record.Outdated = fileStamps{}
	}
	k.record.Own = slices.DeleteFunc(k.record.Own, func(f fileVersion) bool {
		return fingerprint(filepath.Join(k.dir, f.Name)) != f.Fingerprint
	})
	for _, f := range files {
		sum := fingerprint(f.temp.Name())
		if sum == unreadableFile {
			return fmt.Errorf("cannot read %q back", f.temp.Name())
		}
		k.record.Own = append(k.record.Own, fileVersion{f.name, sum})
	}
	return k.record.write(k.dir)
}

// forget takes replaced files off the record, so that they count as changed if they are restored.
// The last newCount own files stay.
func (k *Keeper) forget(replaced []fileVersion, newCount int) {
	isReplaced := func(f fileVersion) bool { return slices.Contains(replaced, f) }
	own, firstNew := k.record.Own, len(k.record.Own)-newCount
	k.record.Own = slices.Concat(slices.DeleteFunc(own[:firstNew], isReplaced), own[firstNew:])
	k.record.Inherited = slices.DeleteFunc(k.record.Inherited, isReplaced)
}

func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return datadir.Sync(filepath.Dir(to))
}
