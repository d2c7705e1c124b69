package objectstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// unfinishedPrefix begins the name of a file that is being written.
const unfinishedPrefix = ".unfinished-"

// folderStore stores objects as files. It never creates its root: if a volume is not mounted,
// backups must fail, and not fill the disk below the mount point.
type folderStore struct{ rootDir string }

func (f folderStore) path(name string) string {
	return filepath.Join(f.rootDir, filepath.FromSlash(name))
}

func (f folderStore) Put(ctx context.Context, name string, r io.Reader) error {
	if err := f.makeFolder(path.Dir(name)); err != nil {
		return err
	}
	dir := f.path(path.Dir(name))
	file, err := os.CreateTemp(dir, unfinishedPrefix)
	if err != nil {
		return err
	}
	return datadir.Replace(f.path(name), file, func() error {
		_, err := io.Copy(file, r)
		return err
	}, ctx.Err)
}

// makeFolder creates a folder below the root, durably.
func (f folderStore) makeFolder(name string) error {
	_, err := os.Stat(f.path(name))
	if name == "." || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := f.makeFolder(path.Dir(name)); err != nil {
		return err
	}
	if err := os.Mkdir(f.path(name), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return datadir.Sync(f.path(path.Dir(name)))
}

func (f folderStore) Get(_ context.Context, name string, offset int64) (io.ReadCloser, error) {
	file, err := os.Open(f.path(name))
	if err != nil {
		return nil, err
	}
	if offset > 0 {
		if _, err := file.Seek(offset, io.SeekStart); err != nil {
			return nil, errors.Join(err, file.Close())
		}
	}
	return file, nil
}

func (f folderStore) List(_ context.Context, dir, after string) (list []Entry, err error) {
	err = f.eachFile(dir, func(name string) bool { return name > after && !strings.HasPrefix(name, ".") }, func(info fs.FileInfo) error {
		e := Entry{info.Name(), info.Size(), info.ModTime()}
		if info.IsDir() {
			e = Entry{Name: info.Name() + "/"}
		}
		list = append(list, e)
		return nil
	})
	return list, err
}

func (f folderStore) Delete(_ context.Context, name string) error {
	if err := os.Remove(f.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (f folderStore) DeleteUnfinished(ctx context.Context, dir string, before time.Time) error {
	return f.eachFile(dir, func(name string) bool { return strings.HasPrefix(name, unfinishedPrefix) }, func(info fs.FileInfo) error {
		if !info.ModTime().Before(before) {
			return nil
		}
		return f.Delete(ctx, dir+info.Name())
	})
}

// eachFile calls fn for the selected entries of a folder, in the order of their names.
func (f folderStore) eachFile(dir string, selects func(name string) bool, fn func(fs.FileInfo) error) error {
	entries, err := os.ReadDir(f.path(dir))
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(f.rootDir)
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !selects(e.Name()) {
			continue
		}
		info, err := e.Info()
		if err == nil {
			err = fn(info)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // another member may be deleting
			return err
		}
	}
	return nil
}
