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
		reason = "another user has fetched it, and could not overwrite this node's file"
	default:
		return nil
	}
	return fmt.Errorf("%q is not kept current, because %s. Run SAVE to replace it", path, reason)
}

// isFetchedByAnotherUser is false if either user is root, who can write or give away any file.
func (k *Keeper) isFetchedByAnotherUser(s settings) bool {
	path := s.path(s.dumpName)
	owner, node := ownerOf(path), ownerOf(s.path(runningRecord))
	if owner == node || owner == 0 || node == 0 {
		return false
	}
	dump := k.record.dumpNamed(s.dumpName)
	return dump.IsFetched || dump.Name == "" && isWrittenByRedoubt(path)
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
	isNew := func(name string) bool {
		stamp := s.stamp(name)
		return !slices.Contains(k.aofAtStart, stamp) && stamp != s.stamp(s.dumpName) // see space.go
	}
	return slices.ContainsFunc(s.names(), isNew) && slices.ContainsFunc(k.changedAmong(s.scan()), isNew)
}

// aofStamps includes the zero value, for the files that are missing.
func (s settings) aofStamps() []fileStamp {
	stamps := []fileStamp{{}}
	for _, name := range s.onlyAOF().names() {
		stamps = append(stamps, s.stamp(name))
	}
	return stamps
}
