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
//
// Until then, a full disk moves such a dump back to its name, so that the directory is as it would
// be without keep-redis-files. Otherwise a job that runs `rm -f dump.rdb; SAVE` would free nothing.

// seedPeriod is how long a seed that the node's data have superseded stays in place. The next save
// then counts as its replacement, as the first one would in Redis. Otherwise a full disk could hand
// data of any age to a job that only copies the dump.
const seedPeriod = 8 * 24 * time.Hour

// ownDump describes the last dump that the node has written under one name.
type ownDump struct {
	fileVersion
	Stamp          fileStamp `json:"stamp"`
	Bytes          int64     `json:"bytes"`
	RequestedBytes int64     `json:"requested_bytes"` // of the last SAVE or BGSAVE under that name
	IsFetched      bool      `json:"fetched"`         // see fetched.go
}

// isAutomatic is false for the successors of a client's dump too, until the data have doubled: the
// operator wants a dump, and has planned for about that much space.
func (d ownDump) isAutomatic() bool { return d.Bytes > 2*d.RequestedBytes }

// asideFile is a dump or a part of an AOF that is set aside, and that the node may delete one day.
// Several may be the seed, since some containers copy that in at each startup.
type asideFile struct {
	Path        string     `json:"path"` // relative to the data directory; it ends with the file's name
	Fingerprint string     `json:"fingerprint"`
	Bytes       int64      `json:"bytes"` // of the dump, or of the whole AOF
	Since       time.Time  `json:"since"`
	State       asideState `json:"state"`
	IsUnread    bool       `json:"unread"` // the node may never have had its data
}

// asideState says where a file would be without keep-redis-files.
type asideState int

const (
	asideInPlace  asideState = iota + 1 // under its name
	asideArchived                       // moved away by a job, which has got a far smaller dump instead
	asideObsolete                       // overwritten by a client, or moved away by a job
	asideSkipped                        // irrelevant, since only this file has the values that its import has skipped
)

func (d asideFile) isInPlaceOf(name string) bool {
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

func (r *record) isSupersededSeed(d asideFile) bool {
	return d.Fingerprint == r.Seed && r.IsSeedSuperseded
}

// noteAside is called when a dump is set aside.
func (r *record) noteAside(s settings, dump fileVersion, folder string) {
	isFromBeforeReset := r.dumpNamed(dump.Name).fileVersion == dump
	r.forgetDump(dump.Name) // no client has asked for its successor
	r.forgetAside(s, folder, dump)
	switch {
	case slices.Contains(r.Leftovers, dump):
		r.addAside(s, folder, asideFile{State: asideObsolete}, dump)
	case dump.Fingerprint == r.Seed:
		r.addAside(s, folder, entryOfFirst(r.IsSeedReleasable, r.IsSeedSuperseded), dump)
	case isFromBeforeReset || !slices.Contains(r.Inherited, dump) && isWrittenByRedoubt(s.path(dump.Name)):
		r.addAside(s, folder, asideFile{State: asideInPlace}, dump)
	}
}

// entryOfFirst returns the entry for the seed or the first AOF.
func entryOfFirst(isReleasable, isSuperseded bool) asideFile {
	if !isReleasable {
		return asideFile{State: asideSkipped, IsUnread: true}
	}
	return asideFile{State: asideInPlace, IsUnread: !isSuperseded}
}

// addAside takes a dump or the parts of an AOF, which still have their names.
func (r *record) addAside(s settings, folder string, entry asideFile, files ...fileVersion) {
	entry.Bytes, entry.Since = s.bytes(namesOf(files)...), time.Now()
	for _, f := range files {
		entry.Path, entry.Fingerprint = filepath.Join(folder, f.Name), f.Fingerprint
		r.AsideFiles = append(r.AsideFiles, entry)
	}
}

// forgetAside also drops the files that no longer exist.
func (r *record) forgetAside(s settings, folder string, files ...fileVersion) {
	r.AsideFiles = slices.DeleteFunc(r.AsideFiles, func(d asideFile) bool {
		isSame := func(f fileVersion) bool { return filepath.Join(folder, f.Name) == d.Path }
		return slices.ContainsFunc(files, isSame) || !datadir.Has(s.dir, d.Path)
	})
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
	for i, d := range r.AsideFiles {
		if d.isInPlaceOf(dump.Name) && r.isSupersededSeed(d) && time.Since(d.Since) > seedPeriod {
			dump.RequestedBytes = s.bytes(d.Path) / 2 // its successors may take its space, and no more
			r.AsideFiles[i].State = asideObsolete
		}
	}
	r.forgetDump(dump.Name)
	r.Dumps = append(r.Dumps, dump)
}

func (r *record) forgetDump(name string) {
	r.Dumps = slices.DeleteFunc(r.Dumps, func(d ownDump) bool { return d.Name == name })
}

func (r *record) noteOverwritten(name string) {
	for i, d := range r.AsideFiles {
		if d.isInPlaceOf(name) {
			r.AsideFiles[i].State = asideObsolete
		}
	}
}

// noteMoved is called when another program has moved, deleted or replaced a dump. Without
// keep-redis-files, that would have happened to the one that is set aside. That one stays if it is
// unread and has more than twice the dump's size, since the dump is no substitute for it.
func (r *record) noteMoved(dir string, dump ownDump) {
	r.forgetDump(dump.Name)
	for i, d := range r.AsideFiles {
		if filepath.Base(d.Path) != dump.Name || d.State == asideObsolete || d.State == asideSkipped {
			continue
		}
		r.AsideFiles[i].State = asideObsolete
		if !r.isSupersededSeed(d) && (settings{dir: dir}).bytes(d.Path) > 2*dump.Bytes {
			r.AsideFiles[i].State = asideArchived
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
	for i, d := range r.AsideFiles {
		if d.isInPlaceOf(dump.Name) && d.Fingerprint != r.Seed { // a full disk may delete it, whatever its size
			r.AsideFiles[i].State = asideObsolete
		}
	}
	r.noteMoved(s.dir, dump)
	return true
}

// noteMovedDumps reports whether another program has moved or deleted a dump.
func (r *record) noteMovedDumps(dir string) (wasMoved bool) {
	for _, dump := range slices.Clone(r.Dumps) {
		path := filepath.Join(dir, dump.Name)
		_, err := os.Lstat(path)
		if os.IsNotExist(err) && !datadir.Has(dir, releaseMarker(dump.Name)) || isSymlink(path) {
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

func (r *record) obsoleteFiles() (dumps []fileVersion) {
	for _, d := range r.AsideFiles {
		if d.State == asideObsolete && filepath.IsLocal(d.Path) {
			dumps = append(dumps, fileVersion{d.Path, d.Fingerprint})
		}
	}
	return dumps
}

func (r *record) dumpsInPlace() (dumps []asideFile) {
	for _, d := range r.AsideFiles {
		if d.State == asideInPlace && filepath.IsLocal(d.Path) {
			dumps = append(dumps, d)
		}
	}
	return dumps
}
