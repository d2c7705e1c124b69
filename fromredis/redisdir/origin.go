package redisdir

import (
	"io"
	"os"
	"path/filepath"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/rdb"
)

// Empty files in the data directory say where the node's first data came from.
const (
	importedMarker = "REDIS-FILES.imported" // from files in that directory
	valkeyMarker   = "REDIS-FILES.valkey"   // from a file of Valkey
)

// RecordOrigin is for a node without data that is going to import source, which may be nil. isInDir
// says that Find has returned the source.
func RecordOrigin(dir string, source *Source, isInDir bool) error {
	if err := setMarker(dir, importedMarker, source != nil && isInDir); err != nil {
		return err
	}
	return setMarker(dir, valkeyMarker, source != nil && source.begins(rdb.IsValkeyFile))
}

// FindUnrecordedOrigin returns the file of Redis or Valkey that a single node with data has in its
// directory, if no import is recorded. Releases before 0.13.0 have recorded none, and have left the
// file that they imported.
func FindUnrecordedOrigin(dir string, names FileNames) *Source {
	if WasImported(dir) {
		return nil
	}
	for _, names.AppendOnly = range []bool{names.AppendOnly, true} { // SAVE may have written a newer dump
		if source, _, err := Find(dir, names); err == nil && source != nil && !source.begins(isByRedoubt) {
			return source
		}
	}
	return nil
}

// isByRedoubt looks for an auxiliary field that each of our RDB files has.
func isByRedoubt(file io.Reader) (isFound bool) {
	const headBytes = 1 << 10
	_ = rdb.ReadFile(io.LimitReader(file, headBytes), rdb.Visitor{Aux: func(name, _ []byte) error { // it fails where the head ends
		isFound = isFound || string(name) == "redoubt-ver"
		return nil
	}})
	return isFound
}

// WasImported reports whether the node in dir has imported files from there.
func WasImported(dir string) bool { return datadir.Has(dir, importedMarker) }

// WasImportedFromValkey reports whether the node in dir has imported a file of Valkey.
func WasImportedFromValkey(dir string) bool { return datadir.Has(dir, valkeyMarker) }

func setMarker(dir, name string, isSet bool) error {
	switch {
	case isSet == datadir.Has(dir, name):
		return nil
	case isSet:
		return datadir.WriteAtomic(filepath.Join(dir, name), nil)
	}
	return datadir.Remove(dir, name)
}

// begins applies a test to the first file. It opens only a regular file, since a pipe can be read
// only once. The import reports errors.
func (s *Source) begins(test func(io.Reader) bool) bool {
	info, err := os.Stat(s.files[0].path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	file, err := os.Open(s.files[0].path)
	if err != nil {
		return false
	}
	defer file.Close()
	return test(file)
}
