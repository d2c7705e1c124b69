package redisfiles

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// This file decides which dumps Release may delete. Those are the dumps that take space only
// because of keep-redis-files. Without it, a node writes a dump only at SAVE and BGSAVE, which
// overwrite the file of that name.
//
// The dump of the first startup is called the seed. A save sets it aside, so that one dump has
// become two. A full disk deletes the new one, until the seed would be gone without
// keep-redis-files too: see asideState. The same holds for a backup that Redoubt has written, and
// that somebody has put in place of the dump.

// returnPeriod is how long a full disk moves such a dump back to its name. A job that runs
// `rm -f dump.rdb; SAVE` needs that, or it would free nothing. But a job that only copies the dump
// then gets old data instead of an error. So it ends when a weekly job would have run.
const returnPeriod = 8 * 24 * time.Hour

// ownDump describes the last dump that the node has written under one name.
type ownDump struct {
	fileVersion
	Stamp          fileStamp `json:"stamp"`
	Bytes          int64     `json:"bytes"`
	RequestedBytes int64     `json:"requested_bytes"` // of the last SAVE or BGSAVE under that name
}

// isAutomatic is false for the successors of a client's dump too, until the data have doubled: the
// operator wants a dump, and has planned for about that much space.
func (d ownDump) isAutomatic() bool { return d.Bytes > 2*d.RequestedBytes }

// asideDump is a dump that a save has set aside, and that the node may delete one day. Several may
// be the seed, since some containers copy that in at each startup.
type asideDump struct {
	Path        string     `json:"path"` // relative to the data directory; it ends with the dump's name
	Fingerprint string     `json:"fingerprint"`
	Since       time.Time  `json:"since"`
	State       asideState `json:"state"`
}

// asideState says where a dump would be without keep-redis-files.
type asideState int

const (
	asideInPlace  asideState = iota + 1 // under its name
	asideArchived                       // moved away by a job, which has got a far smaller dump instead
	asideObsolete                       // overwritten by a client, or moved away by a job
)

func (d asideDump) isInPlaceOf(name string) bool {
	return filepath.Base(d.Path) == name && d.State == asideInPlace
}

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

// noteAside is called when a save sets a dump aside.
func (r *record) noteAside(s settings, dump fileVersion, folder string) {
	r.forgetDump(dump.Name) // no client has asked for its successor
	mayDelete := r.IsSeedReleasable
	if dump.Fingerprint != r.Seed {
		mayDelete = !slices.Contains(r.Inherited, dump) && isWrittenByRedoubt(s.path(dump.Name))
	}
	if !mayDelete {
		return
	}
	path := filepath.Join(folder, dump.Name)
	r.AsideDumps = slices.DeleteFunc(r.AsideDumps, func(d asideDump) bool { return d.Path == path || !datadir.Has(s.dir, d.Path) })
	r.AsideDumps = append(r.AsideDumps, asideDump{path, dump.Fingerprint, time.Now(), asideInPlace})
}

// asideAfter returns what the record of a new group takes over. An operator who imports another
// dump has replaced the last one, perhaps each night. Without an import, nothing may be deleted.
func (r *record) asideAfter(s settings, imported Import) []asideDump {
	if imported.Path == "" {
		return nil
	}
	dump := fileVersion{s.dumpName, fingerprint(s.path(s.dumpName))}
	isReplaced := !slices.Contains(r.Own, dump)
	staysForGood := func(d asideDump) bool {
		isUnread := d.Fingerprint == r.Seed && !r.IsSeedSuperseded
		return d.Fingerprint == dump.Fingerprint || d.State != asideObsolete && (isUnread || !isReplaced)
	}
	r.AsideDumps = slices.DeleteFunc(r.AsideDumps, staysForGood)
	r.noteMoved(s.dir, ownDump{fileVersion: fileVersion{Name: s.dumpName}, Bytes: s.bytes(s.dumpName)})
	return r.AsideDumps
}

// noteOverruled is called when a restored dump has displaced a part of the AOF. The node's own base
// would not exist without keep-redis-files.
func (r *record) noteOverruled(s settings, name, folder string) {
	path := filepath.Join(folder, name)
	if base := (fileVersion{name, fingerprint(s.path(path))}); s.isBase(name) && slices.Contains(r.Own, base) {
		r.AsideDumps = append(r.AsideDumps, asideDump{path, base.Fingerprint, time.Now(), asideObsolete})
	}
}

// noteReturnedDumps reports whether Release has moved a dump back. The seed then counts as
// unchanged again.
func (r *record) noteReturnedDumps(dir string) (wasReturned bool) {
	s := settings{dir: dir}
	for _, d := range r.dumpsInPlace() {
		dump := fileVersion{filepath.Base(d.Path), d.Fingerprint}
		wasReleased := r.dumpNamed(dump.Name).Name != "" && datadir.Has(dir, releaseMarker(dump.Name))
		if !wasReleased || datadir.Has(dir, d.Path) || fingerprint(s.path(dump.Name)) != dump.Fingerprint {
			continue
		}
		r.forgetDump(dump.Name)
		r.Returned, wasReturned = s.stamp(dump.Name), true
		if dump.Fingerprint == r.Seed {
			r.Inherited = append(r.Inherited, dump)
		}
		if r.SavedDump == dump.Name {
			r.SavedDump = ""
		}
	}
	return wasReturned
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
		RequestedBytes: r.dumpNamed(s.dumpName).RequestedBytes, Stamp: s.stamp(s.dumpName)}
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
	for i, d := range r.AsideDumps {
		if d.isInPlaceOf(name) {
			r.AsideDumps[i].State = asideObsolete
		}
	}
}

// noteMoved is called when another program has moved, deleted or replaced a dump. Without
// keep-redis-files, that would have happened to the one that is set aside. That one stays if it is
// unread and has more than twice the dump's size, since the dump is no substitute for it.
func (r *record) noteMoved(dir string, dump ownDump) {
	r.forgetDump(dump.Name)
	for i, d := range r.AsideDumps {
		if filepath.Base(d.Path) != dump.Name || d.State == asideObsolete {
			continue
		}
		r.AsideDumps[i].State = asideObsolete
		isSuperseded := d.Fingerprint == r.Seed && r.IsSeedSuperseded
		if !isSuperseded && (settings{dir: dir}).bytes(d.Path) > 2*dump.Bytes {
			r.AsideDumps[i].State = asideArchived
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
	if found.Fingerprint == unreadableFile && (!isForbidden(s.path(dump.Name)) || s.stamp(dump.Name) == dump.Stamp) {
		return false // it is missing, or may only have got another owner
	}
	if found == dump.fileVersion || slices.Contains(r.Own, found) {
		return false
	}
	for i, d := range r.AsideDumps {
		if d.isInPlaceOf(dump.Name) && d.Fingerprint != r.Seed { // a full disk may delete it, whatever its size
			r.AsideDumps[i].State = asideObsolete
		}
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

func (r *record) obsoleteDumps() (dumps []fileVersion) {
	for _, d := range r.AsideDumps {
		if d.State == asideObsolete && filepath.IsLocal(d.Path) {
			dumps = append(dumps, fileVersion{d.Path, d.Fingerprint})
		}
	}
	return dumps
}

func (r *record) dumpsInPlace() (dumps []asideDump) {
	for _, d := range r.AsideDumps {
		if d.State == asideInPlace && filepath.IsLocal(d.Path) {
			dumps = append(dumps, d)
		}
	}
	return dumps
}
