package redisfiles

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// This file finds the files that only a client's request may replace, since another program is
// going to use them again. Without keep-redis-files, nothing else would replace them either.

var errAOFReplaced = errors.New("another program has replaced the append-only file; import it, delete it, or run BGREWRITEAOF")

// checkDumpOwner returns an error if automatic saves must leave the dump alone. It needs mu.
func (k *Keeper) checkDumpOwner(s settings) error {
	path := s.path(s.dumpName)
	var reason string
	switch {
	case isSymlink(path):
		reason = "it is a symbolic link"
	case isForbidden(path):
		reason = "this node may not read it"
	case k.isFetchedByAnotherUser(s):
		reason = "another user has fetched it, and could not overwrite this node's file"
	default:
		return nil
	}
	return fmt.Errorf("%q is not kept current, because %s. Run SAVE to replace it", path, reason)
}

// isFetchedByAnotherUser is false if either user is root, who can write or give away any file. The
// record does not know of a fetch from an earlier release.
func (k *Keeper) isFetchedByAnotherUser(s settings) bool {
	path := s.path(s.dumpName)
	owner, node := ownerOf(path), ownerOf(s.path(runningRecord))
	if owner == node || owner == 0 || node == 0 {
		return false
	}
	dump := k.record.dumpNamed(s.dumpName)
	isKnown := dump.Name != "" || slices.Contains(namesOf(k.record.Inherited), s.dumpName)
	return dump.IsFetched || !isKnown && isWrittenByRedoubt(path)
}

// ownerOf returns 0 for a missing file.
func ownerOf(path string) uint32 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Uid
}

func isForbidden(path string) bool {
	file, err := os.Open(path)
	if err == nil {
		file.Close()
	}
	return errors.Is(err, os.ErrPermission)
}

func isSymlink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&os.ModeSymlink != 0
}

// isAOFReplaced reports whether another program has put an AOF in place while the node runs. It
// would outlast a stop of Redis too, so a job may rely on that for a restore. It needs mu.
func (k *Keeper) isAOFReplaced(s settings, by Trigger) bool {
	s.writesDump = false
	return slices.ContainsFunc(s.scan(), func(f fileVersion) bool {
		isKnown := slices.Contains(k.record.Inherited, f)
		return !k.isOwn(f) && (!isKnown || by == ByShutdown) && k.isWrittenSinceStart(s, f.Name, by)
	})
}

// isDumpPutInPlace reports whether a job has just written a dump, probably for the next startup. It
// may be a copy of the node's last one. It needs mu.
func (k *Keeper) isDumpPutInPlace(s settings, by Trigger) bool {
	_, isWatched := k.statesAtStart[s.dumpName] // false if dbfilename has changed
	stamp, last := s.stamp(s.dumpName), k.record.dumpNamed(s.dumpName)
	if !isWatched || s.bytes(s.dumpName) == 0 || stamp == k.record.Returned {
		return false
	}
	isOwn := k.areOwn(s.withDump().withoutAOF().scan())
	if isOwn && (last.Name == "" || stamp.hasTimeOf(last.Stamp)) { // some file systems change inodes
		return false
	}
	return k.isWrittenSinceStart(s, s.dumpName, by)
}

// checkDumpAtStop returns an error if a stop must leave the dump alone. It needs mu.
func (k *Keeper) checkDumpAtStop(s settings, mode StopMode) error {
	if err := k.checkDumpOwner(s); err != nil || mode == StopSave || !k.isDumpPutInPlace(s, ByShutdown) {
		return err
	}
	return fmt.Errorf("another program has replaced %q since the last save", s.path(s.dumpName))
}

// fileState changes when a file is written, even by `cp -p` with the same content.
type fileState struct {
	stamp       fileStamp
	changeNanos int64
	access      string // the mode, owner and group
}

func (s settings) state(name string) fileState {
	var stat unix.Stat_t
	_ = unix.Lstat(s.path(name), &stat) // all is zero for a missing file
	return fileState{s.stamp(name), s.changeNanos(name), fmt.Sprint(stat.Mode, stat.Uid, stat.Gid)}
}

// states has the dump, the parts of the AOF, and one file that no job writes.
func (s settings) states() map[string]fileState {
	states := map[string]fileState{}
	for _, name := range append(s.onlyAOF().names(), s.dumpName, datadir.LockFile) {
		states[name] = s.state(name)
	}
	return states
}

// isWrittenSinceStart takes a ctime alone as weak evidence. That counts only at a stop, and only if
// no chmod or chown explains it.
func (k *Keeper) isWrittenSinceStart(s settings, name string, by Trigger) bool {
	then, now := k.statesAtStart[name], s.state(name)
	switch {
	case now.stamp != then.stamp:
		return true
	case by != ByShutdown || now.access != then.access || s.state(datadir.LockFile) != k.statesAtStart[datadir.LockFile]:
		return false
	}
	return now.changeNanos != 0 && then.changeNanos != 0 && now.changeNanos != then.changeNanos
}
