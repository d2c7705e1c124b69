// Package objectstore stores immutable objects in a folder or an S3-compatible bucket. Names have
// slashes between their parts. Errors contain no credentials.
package objectstore

import (
	"context"
	"io"
	"time"

	"github.com/redoubt-db/redoubt/internal/objectstore/location"
)

// Store is a folder or a bucket. Any goroutine may use it. Calls return when their context ends.
type Store interface {
	// Put stores all of r. The object appears only when it is complete and durable. It may appear
	// even though Put returns an error.
	Put(ctx context.Context, name string, r io.Reader) error
	// Get opens an object at an offset. The error for a missing object is fs.ErrNotExist.
	Get(ctx context.Context, name string, offset int64) (io.ReadCloser, error)
	// List returns the objects and folders in a folder whose names are greater than after, in
	// ascending order. folder is empty or ends with a slash. A missing folder is empty, but it is
	// an error if the store itself is missing.
	List(ctx context.Context, folder, after string) ([]Entry, error)
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, name string) error
	// DeleteUnfinished removes what interrupted calls of Put have left in a folder before a time.
	DeleteUnfinished(ctx context.Context, folder string, before time.Time) error
}

// Entry is an object or a folder.
type Entry struct {
	Name       string // within its folder; that of a folder ends with a slash
	SizeBytes  int64
	ModifiedAt time.Time
}

// Open returns the store at an address: see package location. It does no I/O. A bucket uses the
// role that its address names, or else the credentials in credentialsFile, or else those in the
// environment.
func Open(address, credentialsFile string) (Store, error) {
	l, err := location.Parse(address)
	if err != nil {
		return nil, err
	}
	if l.Folder != "" {
		return newCancelableStore(folderStore{l.Folder}), nil
	}
	return newBucket(l, credentialsFile)
}
