package redisfiles

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// A dump must not be the reason why a write is refused. So on a full disk, the node deletes the RDB
// files that it has written without a client's request. Its own files have all data, and save
// points stopped long before the disk was full.
//
// It also deletes dumps that it has set aside, once they are obsolete: see dumps.go.
//
// The manifest of the AOF stays. Redis then refuses to start, instead of starting empty.

const releaseWarning = "Redis' files were deleted, because the disk was full. This node's own data are complete, but a backup job or " +
	"Redis would find none, or old ones. Add disk space, and run SAVE"

// releasableFiles is a copy of what Release needs, so that a write never waits for a save.
type releasableFiles struct {
	mu       sync.Mutex // after Keeper.mu
	settings settings
	own      []fileVersion
	obsolete []fileVersion // the dumps that are set aside and obsolete
	inPlace  []asideFile   // those that would still have their names
	dumps    []string      // the automatic dumps
	names    []string      // the files that Release may delete
}

// OnGroupOpened lets Release act before Start, since a member may need the space to catch up.
func (k *Keeper) OnGroupOpened(groupID uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.record.Saved.GroupID == groupID {
		k.allowRelease(settingsOf(k.conf))
	}
}

// Release deletes the files that allowRelease has chosen, if that frees at least bytesMin. It
// returns the freed bytes. Any goroutine may call it, also during Node.Export.
func (k *Keeper) Release(bytesMin int64) int64 {
	r := &k.releasable
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes(r.names) < bytesMin { // before any file is read
		return 0
	}
	r.names = slices.DeleteFunc(r.names, r.isNeededByOthers)
	before := r.bytes(r.names)
	if before < bytesMin {
		return 0
	}
	k.release(slices.Clone(r.names), "because its disk space is needed")
	return before - r.bytes(r.names)
}

// releaseObsoleteIfTight deletes the obsolete dumps if no copy of the current one would fit. A
// backup job may fill the disk with one faster than the periodic check notices. It needs mu.
func (k *Keeper) releaseObsoleteIfTight(s settings) {
	if s.bytes(namesOf(k.record.obsoleteFiles())...) > 0 && k.node.SpareBytes() < s.bytes(s.dumpName) {
		k.releaseObsolete()
	}
}

// releaseObsolete reports whether it has freed any space.
func (k *Keeper) releaseObsolete() bool {
	r := &k.releasable
	r.mu.Lock()
	defer r.mu.Unlock()
	names := namesOf(r.obsolete)
	if r.bytes(names) == 0 { // before any file is read
		return false
	}
	names = slices.DeleteFunc(names, r.isNeededByOthers)
	before := r.bytes(names)
	k.release(names, "because its disk space is needed")
	return r.bytes(names) < before
}

// releaseAOF deletes the node's base after a save of only the dump. Redis or an import would
// otherwise prefer its older data. It needs mu.
func (k *Keeper) releaseAOF() {
	r := &k.releasable
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range slices.Clone(r.names) {
		isOwnAOF := r.settings.isPartOfAOF(name) && slices.Contains(namesOf(r.own), name)
		if isOwnAOF && !r.isNeededByOthers(name) {
			k.release([]string{name}, "because the dump has later data, and both do not fit")
		}
	}
}

// releaseEarlierBackups deletes an obsolete dump other than the seed, once a file that was written
// after it had been set aside has taken its place. Otherwise a job that moves its backup to the
// dump's name would add one each night. A far smaller file is no substitute. It needs mu.
func (k *Keeper) releaseEarlierBackups(s settings) {
	r, aside := &k.releasable, k.record.AsideFiles
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, d := range aside {
		isSubstitute := func(next asideFile) bool {
			return s.stamp(next.Path).WriteNanos > d.Since.UnixNano() && 2*next.Bytes >= d.Bytes
		}
		isObsolete := d.Fingerprint != k.record.Seed && !d.IsUnread && slices.Contains(namesOf(r.obsolete), d.Path)
		if isObsolete && slices.ContainsFunc(aside[i+1:], isSubstitute) && !r.isNeededByOthers(d.Path) {
			k.release([]string{d.Path}, "because a later one has replaced it")
		}
	}
}

// release needs releasable.mu.
func (k *Keeper) release(names []string, reason string) {
	r := &k.releasable
	for _, name := range names {
		path, isAside := r.settings.path(name), slices.Contains(namesOf(r.obsolete), name)
		if r.remove(name) == nil {
			k.log.Warn("Deleted a copy of the data, "+reason, "file", path)
			k.wasReleased.CompareAndSwap(false, !isAside)
		}
		if isAside {
			removeEmptyFolders(r.settings, filepath.Dir(name))
		}
	}
}

func removeEmptyFolders(s settings, folder string) {
	for folder != "." && os.Remove(s.path(folder)) == nil {
		folder = filepath.Dir(folder)
	}
}

func (r *releasableFiles) remove(name string) error {
	if slices.Contains(r.dumps, name) && datadir.Has(r.settings.dir, name) {
		marker := r.settings.path(releaseMarker(name))
		if os.WriteFile(marker, nil, 0o600) != nil {
			defer os.WriteFile(marker, nil, 0o600) // the deletion makes space for it
		}
		if r.moveBack(name) {
			return nil
		}
	}
	if name == r.settings.aofName {
		defer os.WriteFile(r.settings.path(releaseMarker(name)), nil, 0o600) // see noteRemovedAOF
	}
	if s := r.settings; s.isBase(name) && filepath.Dir(name) == s.aofDir {
		defer os.WriteFile(s.path(s.baseMarker()), nil, 0o600)
	}
	return os.Remove(r.settings.path(name))
}

// baseMarker returns the name of an empty file, which says that the node has deleted the base. It
// is next to the manifest, so that a backup has it too.
func (s settings) baseMarker() string { return filepath.Join(s.aofDir, "BASE-DELETED-ON-A-FULL-DISK") }

// moveBack reports whether it has replaced a dump by the one that is set aside: see dumps.go.
func (r *releasableFiles) moveBack(name string) bool {
	for _, d := range r.inPlace {
		path := r.settings.path(d.Path)
		if !d.isInPlaceOf(name) || fingerprint(path) != d.Fingerprint {
			continue
		}
		if os.Rename(path, r.settings.path(name)) == nil {
			removeEmptyFolders(r.settings, filepath.Dir(d.Path))
			r.names = slices.DeleteFunc(r.names, func(other string) bool { return other == name })
			return true
		}
	}
	return false
}

func namesOf(files []fileVersion) (names []string) {
	for _, f := range files {
		names = append(names, f.Name)
	}
	return names
}

// releaseMarker returns the name of an empty file, which says that Release has deleted a file, and
// not another program. Release cannot change the record, since a save may hold the lock for long.
// The name lacks that of the dump, which the pattern of a backup job might match.
func releaseMarker(dumpName string) string {
	return fmt.Sprintf("REDIS-FILES.released-%08x", crc32.ChecksumIEEE([]byte(dumpName)))
}

// ReleasableBytes returns how much Release can free at most. Any goroutine may call it.
func (k *Keeper) ReleasableBytes() int64 {
	r := &k.releasable
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bytes(r.names)
}

// UnfinishedBytes returns the space that a running save has taken. Any goroutine may call it.
func (k *Keeper) UnfinishedBytes() int64 {
	r := &k.releasable
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bytes(tempNames(k.dir, r.settings.aofDir))
}

// OwnDumpBytes returns the size of the dump if the next save frees that space, and otherwise 0. Any
// goroutine may call it.
func (k *Keeper) OwnDumpBytes() int64 {
	r := &k.releasable
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.settings
	if !slices.Contains(r.own, fileVersion{s.dumpName, fingerprint(s.path(s.dumpName))}) {
		return 0
	}
	return r.bytes([]string{s.dumpName})
}

// bytes returns the space that a deletion would free. A file with a link elsewhere frees none.
func (r *releasableFiles) bytes(names []string) (sum int64) {
	linksByInode := map[uint64]uint64{}
	for _, name := range names {
		info, err := os.Lstat(r.settings.path(name))
		if err != nil {
			continue
		}
		stat := info.Sys().(*syscall.Stat_t)
		linksByInode[stat.Ino]++
		if linksByInode[stat.Ino] == uint64(stat.Nlink) {
			sum += info.Size()
		}
	}
	return sum
}

// isNeededByOthers reports whether another program has changed a file, or is about to read it. The
// parts of the AOF count as one file, since Redis may have added commands to the node's base.
func (r *releasableFiles) isNeededByOthers(name string) bool {
	s := r.settings
	if slices.Contains(namesOf(r.obsolete), name) {
		return !slices.Contains(r.obsolete, fileVersion{name, fingerprint(s.path(name))})
	}
	s.writesDump = slices.Contains(r.dumps, name)
	s.writesAOF = !s.writesDump
	if s.writesDump {
		s.dumpName = name
	}
	isForeign := func(f fileVersion) bool { return !slices.Contains(r.own, f) }
	if datadir.Has(s.dir, importMarker) || s.isAOFInUse() || slices.ContainsFunc(s.scan(), isForeign) {
		return true
	}
	return s.writesDump && hasWriter(s.path(name)) && !hasWriter(s.path(runningRecord)) // see isAOFInUse
}

// noteMissing notices files that other programs have removed or replaced. It needs mu.
func (k *Keeper) noteMissing(s settings) {
	k.record.noteMissing(s)
	wasReturned := k.record.noteReturnedDumps(k.dir)
	wasReplaced := k.record.noteReplacedDump(s)
	wasMoved := k.record.noteMovedDumps(k.dir)
	wasFetched := k.adoptFetchedDump(s)
	wasAOFRemoved := k.record.noteRemovedAOF(s)
	if wasReturned || wasReplaced || wasMoved || wasFetched || wasAOFRemoved {
		_ = k.record.write(k.dir) // the next save or stop writes it again
		k.allowRelease(s)
	}
}

// owesDump reports whether Release has deleted the dump. The node then writes it again, even if no
// save point is due. It needs mu.
func (k *Keeper) owesDump(s settings) bool {
	switch {
	case !datadir.Has(k.dir, releaseMarker(s.dumpName)):
		return false
	case datadir.Has(k.dir, s.dumpName):
		return s.stamp(s.dumpName) == k.record.Returned
	}
	return k.record.dumpNamed(s.dumpName).Name != ""
}

// allowRelease needs mu.
func (k *Keeper) allowRelease(s settings) {
	dumps, obsolete := k.record.automaticDumpNames(), k.record.obsoleteFiles()
	names := slices.Concat(dumps, namesOf(obsolete))
	for _, f := range k.record.Own {
		// Without appendonly, only the existence of a single file makes the node write an AOF.
		isSingleAOF := f.Name == s.aofName && k.conf.Bool("appendonly")
		if s.isBase(f.Name) || isSingleAOF {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	r := &k.releasable
	r.mu.Lock()
	defer r.mu.Unlock()
	r.settings = s
	r.own = slices.Clone(k.record.Own)
	r.obsolete, r.inPlace, r.dumps = obsolete, k.record.dumpsInPlace(), dumps
	r.names = slices.Compact(names)
}

// allowReleaseOfObsolete is for a node that has no data yet. It needs mu.
func (k *Keeper) allowReleaseOfObsolete(s settings) {
	r := &k.releasable
	r.mu.Lock()
	defer r.mu.Unlock()
	r.settings, r.obsolete = s, k.record.obsoleteFiles()
	r.names = namesOf(r.obsolete)
}

// forbid protects the files while a save renames new files to their names.
func (r *releasableFiles) forbid() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names = nil
}
