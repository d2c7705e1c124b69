package redisfiles

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// This file decides which dumps Release may delete. Those are the dumps that take space only
// because of keep-redis-files. Without it, a node writes a dump only at SAVE and BGSAVE, which
// overwrite the file of that name.
//
// The dump of the first startup is called the seed. A save sets it aside, so that one dump has
// become two. A full disk deletes the new one, until the seed would be gone without
// keep-redis-files too: see seedState.
//
// After that deletion, `rm -f dump.rdb` frees nothing, and the SAVE after it may lack space. That
// SAVE could delete the seed first, but it looks the same as a SAVE alone, and would leave no dump
// at all if it then failed. So the operator gets a warning instead.

// ownDump describes the last dump that the node has written under one name.
type ownDump struct {
	fileVersion
	Bytes          int64 `json:"bytes"`
	RequestedBytes int64 `json:"requested_bytes"` // of the last SAVE or BGSAVE under that name
}

// isAutomatic is false for the successors of a client's dump too, until the data have doubled: the
// operator wants a dump, and has planned for about that much space.
func (d ownDump) isAutomatic() bool { return d.Bytes > 2*d.RequestedBytes }

// seedCopy is the dump of the first startup, which a save has set aside. There may be several,
// since some containers copy that dump in at each startup.
type seedCopy struct {
	Path  string    `json:"path"` // relative to the data directory; it ends with the dump's name
	State seedState `json:"state"`
}

// seedState says where the seed would be without keep-redis-files.
type seedState int

const (
	seedInPlace  seedState = iota + 1 // under its name
	seedArchived                      // moved away by a job, which has got a far smaller dump instead
	seedObsolete                      // overwritten by a client, or moved away by a job
)

// noteSeed records the dump that the first startup with keep-redis-files has found.
func (r *record) noteSeed(s settings, imported Import, isUpgrade bool) {
	path := s.path(s.dumpName)
	r.Seed = fingerprint(path)
	r.IsSeedReleasable = imported.Path != path || !imported.HasSkipped
	switch imported.Path {
	case path:
		r.IsSeedSuperseded = true
	case "":
		r.IsSeedSuperseded = isUpgrade && isWrittenByRedoubt(path)
	case s.path(s.aofRoot()): // Redis begins an empty AOF if a restart turns appendonly on
		s.writesDump, s.writesAOF = false, true
		r.IsSeedSuperseded = !imported.HasSkipped && s.bytes(s.dumpName) <= 2*s.bytes(s.names()...)
	}
}

func (r *record) noteSeedCopy(path string) {
	r.SeedCopies = slices.DeleteFunc(r.SeedCopies, func(c seedCopy) bool { return c.Path == path })
	r.SeedCopies = append(r.SeedCopies, seedCopy{path, seedInPlace})
}

// dumpNamed returns the zero value if there is no such dump.
func (r *record) dumpNamed(name string) ownDump {
	for _, d := range r.Dumps {
		if d.Name == name {
			return d
		}
	}
	return ownDump{}
}

// noteDump is called after a save.
func (r *record) noteDump(s settings) {
	info, err := os.Stat(s.path(s.dumpName))
	if err != nil || !s.writesDump {
		return
	}
	dump := ownDump{fileVersion: fileVersion{s.dumpName, fingerprint(s.path(s.dumpName))}, Bytes: info.Size(),
		RequestedBytes: r.dumpNamed(s.dumpName).RequestedBytes}
	if s.isDumpRequested {
		dump.RequestedBytes = dump.Bytes
		r.noteOverwritten(dump.Name)
	}
	r.forgetDump(dump.Name)
	r.Dumps = append(r.Dumps, dump)
}

func (r *record) forgetDump(name string) {
	r.Dumps = slices.DeleteFunc(r.Dumps, func(d ownDump) bool { return d.Name == name })
}

func (r *record) noteOverwritten(name string) {
	for i, c := range r.SeedCopies {
		if filepath.Base(c.Path) == name && c.State == seedInPlace {
			r.SeedCopies[i].State = seedObsolete
		}
	}
}

// noteMoved is called when another program has moved, deleted or replaced a dump. Without
// keep-redis-files, that would have happened to the seed. An unread seed of more than twice the
// dump's size stays, since the dump is no substitute for it.
func (r *record) noteMoved(dir string, dump ownDump) {
	r.forgetDump(dump.Name)
	for i, c := range r.SeedCopies {
		if filepath.Base(c.Path) != dump.Name || c.State == seedObsolete {
			continue
		}
		r.SeedCopies[i].State = seedObsolete
		if !r.IsSeedSuperseded && (settings{dir: dir}).bytes(c.Path) > 2*dump.Bytes {
			r.SeedCopies[i].State = seedArchived
		}
	}
}

// noteReplacedDump reports whether another program has put its own file in place of the dump.
func (r *record) noteReplacedDump(s settings) bool {
	dump := r.dumpNamed(s.dumpName)
	if dump.Name == "" {
		return false
	}
	found := fileVersion{dump.Name, fingerprint(s.path(dump.Name))}
	if found == dump.fileVersion || found.Fingerprint == unreadableFile || slices.Contains(r.Own, found) {
		return false
	}
	r.noteMoved(s.dir, dump)
	return true
}

// noteMovedDumps reports whether another program has moved or deleted a dump.
func (r *record) noteMovedDumps(dir string) (wasMoved bool) {
	for _, dump := range slices.Clone(r.Dumps) {
		_, err := os.Lstat(filepath.Join(dir, dump.Name))
		if os.IsNotExist(err) && !datadir.Has(dir, releaseMarker(dump.Name)) {
			r.noteMoved(dir, dump)
			wasMoved = true
		}
	}
	return wasMoved
}

func (r *record) automaticDumpNames() (names []string) {
	for _, d := range r.Dumps {
		if d.isAutomatic() && slices.Contains(r.Own, d.fileVersion) {
			names = append(names, d.Name)
		}
	}
	return names
}

func (r *record) obsoleteSeedPaths() (paths []string) {
	for _, c := range r.SeedCopies {
		if c.State == seedObsolete && filepath.IsLocal(c.Path) {
			paths = append(paths, c.Path)
		}
	}
	return paths
}
