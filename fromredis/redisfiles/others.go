package redisfiles

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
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
		reason = "another user has written it, and could not overwrite this node's file"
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
func (k *Keeper) isAOFReplaced(s settings) bool {
	s.writesDump = false
	return s.stamps().AOF != k.aofStamp && len(k.changedAmong(s.scan())) > 0
}

// checkDumpAtStop also leaves a dump alone that has just been put in place, probably for the next
// startup. It needs mu.
func (k *Keeper) checkDumpAtStop(s settings, mode StopMode) error {
	if err := k.checkDumpOwner(s); err != nil || mode == StopSave {
		return err
	}
	stamp := s.stamp(s.dumpName)
	isNew := slices.Contains(k.record.DumpNames, s.dumpName) && stamp != k.dumpStamp && stamp != k.record.Returned
	if isNew && !k.areOwn(s.withoutAOF().scan()) {
		return fmt.Errorf("another program has replaced %q since the last save", s.path(s.dumpName))
	}
	return nil
}
