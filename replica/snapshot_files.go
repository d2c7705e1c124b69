package replica

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/replica/internal/snapfile"
)

// receiveStepBytes is how much of a file is stored between two checks of the free space.
const receiveStepBytes = 1 << 20

const receivingSuffix = ".receiving"

// snapshotFiles is the directory of received snapshots. Each has a directory of its own, which gets
// its final name when the file in it is complete and synced.
type snapshotFiles struct {
	fs         disk.FS
	dir        string
	receptions atomic.Uint64 // distinguishes the directories of those in progress

	// mu is held while a final name appears or disappears, and before Replica.mu. A directory with
	// such a name belongs to a snapshot that Raft has accepted, unless its receiver holds mu.
	mu sync.Mutex
}

func (f *snapshotFiles) dirOf(index uint64) string {
	return filepath.Join(f.dir, raftmsg.SnapshotName(index))
}

func (f *snapshotFiles) path(index uint64) string {
	return filepath.Join(f.dirOf(index), raftmsg.SnapshotFileName(index))
}

// receive checks and stores a file. It keeps the file if offer, which is called once the file is
// durable, reports that Raft needs it.
func (f *snapshotFiles) receive(index uint64, file io.Reader, fits func(bytes int64) bool, offer func() (needed bool)) error {
	temporary := fmt.Sprintf("%s-%X%s", f.dirOf(index), f.receptions.Add(1), receivingSuffix)
	defer f.fs.RemoveAll(temporary) // if this fails, the next startup removes it
	if err := f.fs.MkdirAll(temporary); err != nil {
		return err
	}
	err := writeFile(f.fs, filepath.Join(temporary, raftmsg.SnapshotFileName(index)), func(out io.Writer) error {
		stream, err := snapfile.NewReader(io.TeeReader(file, out))
		if err != nil {
			return err
		}
		return f.drain(stream, fits)
	})
	if err == nil {
		err = disk.SyncDir(f.fs, temporary)
	}
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.fs.Stat(f.dirOf(index)); err == nil {
		offer() // Raft has it already, and only acknowledges
		return nil
	}
	if err = f.fs.Rename(temporary, f.dirOf(index)); err == nil {
		err = disk.SyncDir(f.fs, f.dir)
	}
	if err != nil || !offer() {
		return errors.Join(err, f.fs.RemoveAll(f.dirOf(index)))
	}
	return nil
}

// drain reads a stream that is being stored to its end. It fails before the disk is completely
// full, since a failed write of the log would stop the node. The leader then tries again.
func (f *snapshotFiles) drain(stream io.Reader, fits func(bytes int64) bool) error {
	for {
		if _, err := io.CopyN(io.Discard, stream, receiveStepBytes); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if !fits(receiveStepBytes) {
			return &os.PathError{Op: "write", Path: f.dir, Err: syscall.ENOSPC}
		}
	}
}

// hasStream reports whether a snapshot's file exists, and has not been emptied.
func (f *snapshotFiles) hasStream(index uint64) bool {
	info, err := f.fs.Stat(f.path(index))
	return err == nil && info.Size() > int64(snapfile.EmptyBytes)
}

// read calls use with the machine's stream.
func (f *snapshotFiles) read(index uint64, use func(io.Reader) error) error {
	file, err := f.fs.Open(f.path(index))
	if err != nil {
		return err
	}
	defer file.Close()
	stream, err := snapfile.NewReader(io.NewSectionReader(file, 0, math.MaxInt64))
	if err != nil {
		return fmt.Errorf("%s: %w", f.path(index), err)
	}
	return use(stream)
}

// empty replaces a file by one without a stream. Releases before 0.5.0 do not start without it.
func (f *snapshotFiles) empty(index uint64) error {
	return replaceFile(f.fs, f.path(index), func(out io.Writer) error { return snapfile.NewWriter(out).Close() })
}

// removeBefore removes the snapshots that precede the one in the log.
func (f *snapshotFiles) removeBefore(index uint64) error {
	keep := raftmsg.SnapshotName(index)
	return f.remove(func(name string) bool { return len(name) == len(keep) && name < keep })
}

// RemovePartialSnapshots frees the space of interrupted receptions, as Open would. No Replica may
// have the directory open. Errors are left for Open to report.
func RemovePartialSnapshots(raftDir string) {
	names, _ := fs.Glob(os.DirFS(raftDir), "*/*/snapshot-*/snapshot-*/*"+receivingSuffix)
	for _, name := range names {
		_ = os.RemoveAll(filepath.Join(raftDir, name))
	}
}

// removeExcept removes everything but one snapshot. None may be arriving.
func (f *snapshotFiles) removeExcept(index uint64) error {
	return f.remove(func(name string) bool { return name != raftmsg.SnapshotName(index) })
}

func (f *snapshotFiles) remove(matches func(name string) bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	names, err := f.fs.List(f.dir)
	for _, name := range names {
		if matches(name) {
			err = errors.Join(err, f.fs.RemoveAll(filepath.Join(f.dir, name)))
		}
	}
	return err
}

// writeFile creates a file and syncs it.
func writeFile(fs disk.FS, path string, write func(io.Writer) error) error {
	f, err := fs.Create(path)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(io.NewOffsetWriter(f, 0))
	if err = write(out); err == nil {
		err = out.Flush()
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// replaceFile replaces a file atomically: after a power loss there is either the old file or the
// new one.
func replaceFile(fs disk.FS, path string, write func(io.Writer) error) error {
	err := writeFile(fs, path+newSuffix, write)
	if err == nil {
		err = fs.Rename(path+newSuffix, path)
	}
	if err == nil {
		err = disk.SyncDir(fs, filepath.Dir(path))
	}
	if err != nil {
		return fmt.Errorf("replica: write %s: %w", path, err)
	}
	return nil
}
