package setup

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

const (
	secretMode = 0o600
	publicMode = 0o644
	folderMode = 0o700

	temporarySuffix = ".tmp"
)

// fileBatch writes all its files under temporary names before it renames the first. So a full disk
// changes nothing.
type fileBatch struct {
	dir     string
	pending []pendingFile
	removed []string // files that are deleted after the last rename
	created []string // folders and temporary files, in the order of their creation
}

type pendingFile struct {
	path string
	text []byte
	mode fs.FileMode
}

func hashOf(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }

func (b *fileBatch) path(name string) string { return filepath.Join(b.dir, name) }

func (b *fileBatch) read(name string) ([]byte, error) { return os.ReadFile(b.path(name)) }

func (b *fileBatch) add(name string, text []byte, mode fs.FileMode) {
	b.pending = append(b.pending, pendingFile{b.path(name), text, mode})
}

func (b *fileBatch) remove(name string) { b.removed = append(b.removed, b.path(name)) }

func (b *fileBatch) commit() error {
	for _, f := range b.pending {
		if err := b.writeTemporary(f); err != nil {
			for _, path := range slices.Backward(b.created) {
				_ = os.Remove(path) // err says more
			}
			return err
		}
	}
	for _, f := range b.pending {
		if err := datadir.Rename(f.path+temporarySuffix, f.path); err != nil {
			return err
		}
	}
	for _, path := range b.removed {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		_ = os.Remove(filepath.Dir(path)) // it fails unless the folder is empty
	}
	return nil
}

func (b *fileBatch) writeTemporary(f pendingFile) error {
	if err := b.makeFolder(filepath.Dir(f.path)); err != nil {
		return err
	}
	path := f.path + temporarySuffix
	_ = os.Remove(path) // of a run that was killed; OpenFile reports if it stays
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.mode)
	if err != nil {
		return err
	}
	defer file.Close()
	b.created = append(b.created, path)
	if _, err := file.Write(f.text); err != nil {
		return err
	}
	return file.Sync()
}

func (b *fileBatch) makeFolder(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := b.makeFolder(filepath.Dir(path)); err != nil {
		return err
	}
	b.created = append(b.created, path)
	return os.Mkdir(path, folderMode)
}
