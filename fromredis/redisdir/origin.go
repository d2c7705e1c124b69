package redisdir

import (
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
	return setMarker(dir, valkeyMarker, source != nil && source.isFromValkey())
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

// isFromValkey opens only a regular file, since a pipe can be read only once. The import reports
// errors.
func (s *Source) isFromValkey() bool {
	info, err := os.Stat(s.files[0].path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	file, err := os.Open(s.files[0].path)
	if err != nil {
		return false
	}
	defer file.Close()
	return rdb.IsValkeyFile(file)
}
