package mvcc

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file reports the damage that Pebble does not pass to its listener.

// blobDamagePanic begins the panic of Pebble 2.1 when it opens or rewrites a damaged blob file.
const blobDamagePanic = "unknown metadata type"

// CrashedOnDamage reports whether the output of a crashed process shows a damaged blob file. Pebble
// then panics on a goroutine of its own, where nothing can recover.
func CrashedOnDamage(output string) bool { return strings.Contains(output, "panic: "+blobDamagePanic) }

// reportBlobDamage is deferred by functions that read v rows.
func (o *Options) reportBlobDamage(err *error) {
	if r := recover(); r != nil {
		if text, _ := r.(string); !strings.HasPrefix(text, blobDamagePanic) {
			panic(r)
		}
		*err = fmt.Errorf("open a blob file: %w", pebble.ErrCorruption)
	}
	o.reportIfDamage(*err)
}

func (o *Options) reportIfDamage(err error) {
	if err != nil && o.OnCorruption != nil && pebble.IsCorruptionError(err) && pebble.ExtractDataCorruptionInfo(err) == nil {
		o.OnCorruption(o.Dir, err)
	}
}

// damageMarker is an empty file in the directory of a store in which corruption was ever found.
const damageMarker = "WAS-DAMAGED"

// markDamageFirst makes OnCorruption leave the marker, since the process may exit in that call.
func (o *Options) markDamageFirst() {
	report := o.OnCorruption
	if report == nil {
		return
	}
	files, marker := o.FS, o.FS.PathJoin(o.Dir, damageMarker)
	o.OnCorruption = func(path string, err error) {
		if f, err := files.Create(marker, vfs.WriteCategoryUnspecified); err == nil { // the report matters more
			_ = f.Close() // nothing was written
		}
		report(path, err)
	}
}

// WasDamaged reports whether corruption was ever found in the store. An operator may be salvaging
// it then, and a read that nobody has asked for could end that.
func (s *Store) WasDamaged() bool {
	_, err := s.o.FS.Stat(s.o.FS.PathJoin(s.o.Dir, damageMarker))
	return err == nil
}

func (o *Options) reportFileError(err error) {
	if err != nil && o.OnFileError != nil {
		o.OnFileError(err)
	}
}

// checkedFS reports a table or blob file that is truncated while it is open. Pebble reads only
// within the size that it knows, and takes the end of the file for an ordinary error. It also
// reports reads that fail, which otherwise only the reader would learn.
type checkedFS struct {
	vfs.FS
	o *Options
}

// Unwrap returns the file system below.
func (c checkedFS) Unwrap() vfs.FS { return c.FS }

// Open implements vfs.FS.
func (c checkedFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.Open(name, options...)
	if err == nil && strings.HasPrefix(c.PathBase(name), "OPTIONS-") {
		return ignoredFile{f}, nil
	}
	if err != nil || !isTableOrBlob(name) {
		return f, err
	}
	return &checkedFile{f, name, c.o}, nil
}

func isTableOrBlob(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob")
}

// ignoredFile hides the options of the last run. They have no checksum, and the store needs none of
// them, but Pebble would refuse to open if it could not parse them.
type ignoredFile struct{ vfs.File }

func (ignoredFile) Read([]byte) (int, error) { return 0, io.EOF }

type checkedFile struct {
	vfs.File
	path string
	o    *Options
}

func (f *checkedFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	if n < len(b) && err == io.EOF && f.o.OnCorruption != nil {
		f.o.OnCorruption(f.path, fmt.Errorf("the file ends before offset %d", offset+int64(len(b))))
	} else if err != io.EOF {
		f.o.reportFileError(err)
	}
	return n, err
}

// checkBlobFiles fails if a blob file is missing or has the wrong size. When it opens a store,
// Pebble checks that only for tables.
func checkBlobFiles(db *pebble.DB, o *Options) error {
	for {
		// A compaction may be running. The iterator keeps the version and its files from being
		// freed.
		version := db.DebugCurrentVersion()
		pin, err := db.NewIter(nil)
		if err != nil {
			return err
		}
		if version != db.DebugCurrentVersion() {
			if err := pin.Close(); err != nil {
				return err
			}
			continue
		}
		for blob := range version.BlobFiles.All() {
			var info fs.FileInfo
			path := o.FS.PathJoin(o.Dir, blob.Physical.FileNum.String()+".blob")
			if info, err = o.FS.Stat(path); err == nil && uint64(info.Size()) != blob.Physical.Size {
				err = fmt.Errorf("%w: %s has %d bytes instead of %d", pebble.ErrCorruption, path, info.Size(), blob.Physical.Size)
			}
			if err != nil {
				break
			}
		}
		return errors.Join(err, pin.Close())
	}
}
