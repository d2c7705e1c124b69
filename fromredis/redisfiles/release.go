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
// It also deletes its first dump, which it has set aside, once that is obsolete: see dumps.go.
//
// The manifest of the AOF stays. Redis then refuses to start, instead of starting empty.

const releaseWarning = "Redis' files were deleted, because the disk was full. This node's own data are complete, but a backup job or " +
	"Redis would find none. Add disk space, and run SAVE"

// releasableFiles is a copy of what Release needs, so that a write never waits for a save.
type releasableFiles struct {
	mu       sync.Mutex // after Keeper.mu
	settings settings
	own      []fileVersion
	seed     string   // see record.Seed
	seeds    []string // the obsolete copies of the seed
	dumps    []string // the automatic dumps
	names    []string // the files that Release may delete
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
	k.release(r.names)
	return before - r.bytes(r.names)
}

// releaseSeedsIfTight deletes the obsolete copies of the seed if no copy of the dump would fit. A
// backup job may fill the disk with one faster than the periodic check notices.
func (k *Keeper) releaseSeedsIfTight(s settings) {
	r := &k.releasable
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes(r.seeds) == 0 || k.node.SpareBytes() >= s.bytes(s.dumpName) {
		return
	}
	k.release(slices.DeleteFunc(slices.Clone(r.seeds), r.isNeededByOthers))
}

// release needs releasable.mu.
func (k *Keeper) release(names []string) {
	r := &k.releasable
	for _, name := range names {
		path, isSeed := r.settings.path(name), slices.Contains(r.seeds, name)
		if r.remove(name) == nil {
			k.log.Warn("Deleted a copy of the data, because its disk space is needed", "file", path)
			k.wasReleased.CompareAndSwap(false, !isSeed)
		}
		if isSeed {
			_ = os.Remove(filepath.Dir(path)) // fails if the folder has other files
		}
	}
}

func (r *releasableFiles) remove(name string) error {
	if slices.Contains(r.dumps, name) && datadir.Has(r.settings.dir, name) {
		marker := r.settings.path(releaseMarker(name))
		if os.WriteFile(marker, nil, 0o600) != nil {
			defer os.WriteFile(marker, nil, 0o600) // the deletion makes space for it
		}
	}
	return os.Remove(r.settings.path(name))
}

// releaseMarker returns the name of an empty file, which says that Release has deleted a dump, and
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
	info, err := os.Stat(s.path(s.dumpName))
	if err != nil || !slices.Contains(r.own, fileVersion{s.dumpName, fingerprint(s.path(s.dumpName))}) {
		return 0
	}
	names := []string{s.dumpName}
	if i := slices.IndexFunc(r.own, func(f fileVersion) bool { return s.isBase(f.Name) }); i >= 0 && s.writesAOF {
		names = append(names, r.own[i].Name) // it may be a link to the dump
	}
	return min(info.Size(), r.bytes(names))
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
	if slices.Contains(r.seeds, name) {
		return fingerprint(s.path(name)) != r.seed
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
	wasReplaced := k.record.noteReplacedDump(s)
	wasMoved := k.record.noteMovedDumps(k.dir)
	wasFetched := k.adoptFetchedDump(s)
	if wasReplaced || wasMoved || wasFetched {
		_ = k.record.write(k.dir) // the next save or stop writes it again
		k.allowRelease(s)
	}
}

// owesDump reports whether Release has deleted the dump. The node then writes it again, even if no
// save point is due. It needs mu.
func (k *Keeper) owesDump(s settings) bool {
	return k.record.dumpNamed(s.dumpName).Name != "" && !datadir.Has(k.dir, s.dumpName) && datadir.Has(k.dir, releaseMarker(s.dumpName))
}

// allowRelease needs mu.
func (k *Keeper) allowRelease(s settings) {
	dumps, seeds := k.record.automaticDumpNames(), k.record.obsoleteSeedPaths()
	names := slices.Concat(dumps, seeds)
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
	r.seed, r.seeds, r.dumps = k.record.Seed, seeds, dumps
	r.names = slices.Compact(names)
}

// forbid protects the files while a save renames new files to their names.
func (r *releasableFiles) forbid() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names = nil
}
