package redisfiles

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// This file carries the record over a reset: a job deletes the node's data, and may put other files
// of Redis in their place for an import. It may do so each night, so nothing must pile up.

// noteReset makes obsolete what the job would have replaced without keep-redis-files.
func (k *Keeper) noteReset(s settings) {
	r := &k.record
	r.noteMovedDumps(k.dir)
	for _, dump := range s.withoutAOF().scan() {
		if !slices.Contains(r.Own, dump) && r.dumpNamed(dump.Name).fileVersion != dump {
			r.noteMoved(k.dir, ownDump{fileVersion: dump, Bytes: s.bytes(dump.Name)})
		}
	}
	r.noteRemovedAOF(s)
	if len(k.changedAmong(s.onlyAOF().scan())) > 0 {
		r.noteReplacedAOF(s)
	}
}

// noteAsideAOF is called when an AOF is set aside. One of unknown origin stays for good.
func (r *record) noteAsideAOF(s settings, parts []fileVersion, folder string) {
	areAmong := func(list []fileVersion) bool {
		return !slices.ContainsFunc(parts, func(f fileVersion) bool { return !slices.Contains(list, f) })
	}
	r.forgetAside(s, folder, parts...)
	switch {
	case areAmong(r.Leftovers):
		r.addAside(s, folder, asideFile{State: asideObsolete}, parts...)
	case areAmong(r.FirstAOF):
		r.addAside(s, folder, entryOfFirst(r.IsFirstAOFReleasable, r.IsFirstAOFSuperseded), parts...)
	}
}

// noteReplacedAOF is called when another program has removed or replaced the AOF.
func (r *record) noteReplacedAOF(s settings) {
	r.FirstAOF = nil
	for i, d := range r.AsideFiles {
		if d.State == asideInPlace && s.isPartOfAOF(d.Path) {
			r.AsideFiles[i].State = asideObsolete
		}
	}
}

// noteRemovedAOF looks at the manifest, which Release never deletes, or at the single file.
func (r *record) noteRemovedAOF(s settings) (wasRemoved bool) {
	wasRemoved = slices.ContainsFunc(namesOf(r.FirstAOF), func(name string) bool {
		isRoot := name == s.manifestName() || name == s.aofName
		return isRoot && !datadir.Has(s.dir, name) && !datadir.Has(s.dir, releaseMarker(name))
	})
	if wasRemoved {
		r.noteReplacedAOF(s)
	}
	return wasRemoved
}

// dropReleasedAOF removes the rest of an AOF whose base a full disk has deleted, since no import
// could read it. The first AOF then gets its names back, unless the node's dump has later data.
func (k *Keeper) dropReleasedAOF(s settings) error {
	rest := s.onlyAOF().scan()
	isUsableBackup := datadir.Has(s.dir, s.baseMarker()) && datadir.Has(s.dir, s.dumpName) // it has no record
	if !s.lacksBase(rest) || !k.areOwn(rest) && !isUsableBackup {
		return nil
	}
	k.log.Warn("A full disk has deleted the base of the append-only file, so an import may find only earlier data")
	if err := datadir.Remove(s.dir, append(namesOf(rest), s.baseMarker())...); err != nil {
		return err
	}
	if k.record.dumpNamed(s.dumpName).Fingerprint == fingerprint(s.path(s.dumpName)) {
		return nil
	}
	for _, d := range k.record.AsideFiles {
		_, name, _ := strings.Cut(d.Path, string(filepath.Separator))
		isFirst := slices.Contains(k.record.FirstAOF, fileVersion{name, d.Fingerprint})
		if !isFirst || !filepath.IsLocal(d.Path) || !filepath.IsLocal(name) || fingerprint(s.path(d.Path)) != d.Fingerprint {
			continue
		}
		if err := rename(s.path(d.Path), s.path(name)); err != nil {
			return err
		}
		removeEmptyFolders(s, filepath.Dir(d.Path))
		k.record.Inherited = append(k.record.Inherited, fileVersion{name, d.Fingerprint})
	}
	return nil
}

// lacksBase reports whether an AOF is as a save leaves it, except that its base is gone.
func (s settings) lacksBase(aof []fileVersion) bool {
	if len(aof) != 2 {
		return false
	}
	files := s.planAOF(s.partNumber(aof[1].Name))
	base, incr, manifest := files[0], files[1], files[2]
	text, _ := os.ReadFile(s.path(manifest.name))
	_, err := os.Lstat(s.path(base.name))
	return string(text) == manifest.text && aof[1] == fileVersion{incr.name, emptyFile} && os.IsNotExist(err)
}

// outlastsReset reports whether a file stays although the job has replaced another.
func (k *Keeper) outlastsReset(s settings, f fileVersion) bool {
	switch {
	case f.Name == s.dumpName: // a job may expect it, so it goes only if the import would choose it
		return !k.isOwn(f) || k.conf.Given("appendonly") || !s.isDumpNewer()
	case !k.areOwn(slices.DeleteFunc(s.onlyAOF().scan(), func(part fileVersion) bool { return !s.isSameFormat(part.Name, f.Name) })):
		return true
	}
	return k.prefersFirstAOF(s)
}

// prefersFirstAOF reports whether an import without keep-redis-files would find the first AOF, and
// choose it instead of the dump.
func (k *Keeper) prefersFirstAOF(s settings) bool {
	isDumpNewer := s.stamp(s.dumpName).WriteNanos > k.record.FirstAOFWriteNanos+int64(time.Second)
	return len(k.record.FirstAOF) > 0 && (k.conf.Given("appendonly") || !isDumpNewer)
}

// noteOverruled is called before a reset moves the node's files out of the import's way. What it
// has written without a request would not exist without keep-redis-files.
func (r *record) noteOverruled(s settings, files []fileVersion, folder string) {
	if dump := files[0]; dump.Name == s.dumpName {
		entry := asideFile{State: asideInPlace}
		if r.dumpNamed(dump.Name).isAutomatic() {
			entry.State = asideObsolete
		}
		r.addAside(s, folder, entry, dump)
		r.forgetDump(dump.Name) // so that its absence does not look like a job's move
		files = files[1:]
	}
	if len(files) > 0 {
		r.noteReplacedAOF(s)
		r.addAside(s, folder, asideFile{State: asideObsolete}, files...)
	}
}

// recordOfNewGroup returns the record for data that are not those of the last run.
func (k *Keeper) recordOfNewGroup(s settings, position Position, imported Import) record {
	old := &k.record
	r := record{Inherited: slices.Concat(old.Inherited, old.Own), Saved: position, SavedAt: time.Now(), HasSkipped: imported.HasSkipped}
	if !k.isNewNode && old.Saved.GroupID != 0 { // no reset: the files may be all that is left of a lost group
		return r
	}
	r.Seed, r.IsSeedReleasable, r.IsSeedSuperseded = old.Seed, old.IsSeedReleasable, old.IsSeedSuperseded
	r.AsideFiles = old.AsideFiles
	importedBytes := s.bytes(s.onlyAOF().names()...)
	if imported.Path == s.path(s.dumpName) {
		importedBytes = s.bytes(s.dumpName)
	}
	for i, d := range r.AsideFiles {
		if d.State == asideSkipped && imported.HasSkipped && 2*importedBytes >= d.Bytes { // a job would add one each night
			r.AsideFiles[i].State = asideObsolete
		}
	}
	r.Dumps = slices.DeleteFunc(slices.Clone(old.Dumps), func(d ownDump) bool { return d.Name == s.dumpName })
	k.carryDump(&r, s, imported)
	k.carryAOF(&r, s, imported)
	return r
}

// carryDump lets the node's last dump stay its own after an import, so that a save replaces it.
func (k *Keeper) carryDump(next *record, s settings, imported Import) {
	dump, path := k.record.dumpNamed(s.dumpName), s.path(s.dumpName)
	isAOFReplaced := len(k.changedAmong(s.onlyAOF().scan())) > 0
	isLaterThanAOF := k.record.SavedDump == s.dumpName && !k.record.SavedAOF && !isAOFReplaced
	switch {
	case dump.Fingerprint != fingerprint(path) || imported.Path == path && imported.HasSkipped:
	case imported.Path == path || imported.Path != "" && !isLaterThanAOF:
		next.Own = append(next.Own, dump.fileVersion)
		next.Dumps = append(next.Dumps, dump)
	case dump.isAutomatic():
		next.Leftovers = append(next.Leftovers, dump.fileVersion)
	}
}

func (k *Keeper) carryAOF(next *record, s settings, imported Import) {
	aof, isImported := s.onlyAOF().scan(), imported.Path == s.path(s.aofRoot())
	switch isOwn := k.areOwn(aof); {
	case isOwn && !isImported:
		next.Leftovers = append(next.Leftovers, aof...)
	case isOwn && !imported.HasSkipped:
		next.Own = append(next.Own, aof...)
		next.FirstAOF, next.FirstAOFWriteNanos = k.record.FirstAOF, k.record.FirstAOFWriteNanos
		next.IsFirstAOFReleasable, next.IsFirstAOFSuperseded = k.record.IsFirstAOFReleasable, k.record.IsFirstAOFSuperseded
	case isImported || !k.isNewNode: // an earlier release may have imported it
		next.FirstAOF = aof
		for _, part := range aof {
			next.FirstAOFWriteNanos = max(next.FirstAOFWriteNanos, s.stamp(part.Name).WriteNanos)
		}
		next.IsFirstAOFReleasable, next.IsFirstAOFSuperseded = !imported.HasSkipped, isImported
	}
}
