// Package diskspace watches the disk under the data directory.
//
// Growing writes are refused while less is free than free-space-reserve. So there is room left for deletes, for compaction, and for the flushes that a restart needs. The ballast
// is a file that only reserves space. A node cannot start on a disk that is full to the last byte, and then nothing could be deleted there. So such a start removes the ballast.
package diskspace

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"golang.org/x/sys/unix"
)

// Constants for counting disk space.
const (
	// writeCost is how many bytes of disk a proposed byte may take before the disk is looked at again: once in the log, once when that is flushed, once in the store, and while either
	// is compacted.
	writeCost = 4
	// spendStep is the least number of proposed bytes between two looks at the disk.
	spendStep = 64 << 10
	// The disk is low when less than LowFactor times free-space-reserve is free. It stays low until a quarter of the reserve more is free, so that the alarm does
	// not come and go with each file.
	LowFactor = 2
	lowSlack  = 4
	// StartNeeds is what a start writes before anything can be deleted: memtables that are replayed and flushed.
	StartNeeds = 32 << 20

	ballastPiece = 8 << 20 // written at a time, where the file system reserves nothing
)

// Disk is what a node knows of the disk under its data directory.
//
// A look once a second would be too late for a client that writes a gigabyte in that time. So Spend counts the bytes that are proposed, and looks again before they could have used up
// what was free. A look is one system call.
type Disk struct {
	Conf *conf.Set
	Log  *slog.Logger
	// Full is called when the disk becomes full, that is, has less room than the reserve, and when it has room again.
	Full func(full bool)

	left atomic.Int64 // bytes that may be proposed before the next look
	free atomic.Int64 // bytes that were free at the last look

	mu   sync.Mutex // one look at a time
	full bool
	low  atomic.Bool

	// These belong to the goroutine that calls KeepBallast.
	piecemeal bool // the ballast is written, as the file system reserves nothing
	weighed   bool // the ballast that was there at the start has been looked at
}

// Spend accounts for bytes that are about to be proposed. Any goroutine may call it.
func (d *Disk) Spend(bytes int) {
	if d.left.Add(-int64(bytes)) < 0 {
		d.Check()
	}
}

// Check looks at the disk now. Any goroutine may call it.
func (d *Disk) Check() {
	reserve := d.Conf.Bytes("free-space-reserve")
	d.mu.Lock()
	defer d.mu.Unlock()
	free, err := Free(d.Conf.String("dir"))
	if err != nil {
		d.left.Store(spendStep)
		return
	}
	d.free.Store(free)
	d.left.Store(max(spendStep, (free-reserve)/writeCost))
	warn := LowFactor * reserve
	if d.low.Load() {
		warn += reserve / lowSlack
	}
	d.low.Store(free < warn)
	if full := free < reserve; full != d.full {
		d.full = full
		d.Full(full)
	}
}

// Low tells whether the disk will soon be full.
func (d *Disk) Low() bool { return d.low.Load() }

// LastFree returns what Free said at the last look. It does not wait for the disk.
func (d *Disk) LastFree() int64 { return d.free.Load() }

// Free returns how many bytes an unprivileged process may still write to the file system of dir.
func Free(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, err
	}
	return freeBytes(&st), nil
}

// GiveUpBallast removes the ballast if a start would not have the room it needs.
func GiveUpBallast(dir string, log *slog.Logger) error {
	free, err := Free(dir)
	if err != nil || free >= StartNeeds {
		return nil // after an error the start goes on: if the disk is at fault, writing fails soon enough
	}
	err = os.Remove(filepath.Join(dir, datadir.Ballast))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if free == 0 {
			return fmt.Errorf("the disk of the data directory %s is full; free %d MB and start again, nothing acknowledged is lost", dir, StartNeeds>>20)
		}
		log.Warn("the disk is nearly full and there is no ballast to give up", "free", free)
	case err != nil:
		return fmt.Errorf("give up the ballast of a full disk: %w; free some space and start again, nothing acknowledged is lost", err)
	default:
		log.Warn("the disk is full: the ballast was given up for the start; delete and compact, or make room", "free", free)
	}
	return nil
}

// KeepBallast makes the ballast again when there is room for it beside the reserve, and removes it when it is not wanted any more. Where the file system reserves nothing, each call
// writes a piece, so that the log does not wait for long.
func (d *Disk) KeepBallast() {
	size, reserve := d.Conf.Bytes("ballast-size"), d.Conf.Bytes("free-space-reserve")
	dir := d.Conf.String("dir")
	path := filepath.Join(dir, datadir.Ballast)
	info, err := os.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil && !d.weighed && !takesSpace(info) {
		d.piecemeal = true // it was made where nothing is reserved
		os.Remove(path)
		err = fs.ErrNotExist
	}
	d.weighed = true
	there := int64(0)
	if err == nil {
		there = info.Size()
	}
	switch {
	case err == nil && there == size:
		return
	case err == nil && (there > size || !d.piecemeal):
		os.Remove(path) // of another size, or half made
		there = 0
	}
	if free, err := Free(dir); size == 0 || err != nil || free < reserve+2*size-there {
		return
	}
	if !d.piecemeal {
		err = reserveBallast(path, size)
		if info, bad := os.Stat(path); err == nil && bad == nil && takesSpace(info) {
			return
		}
		os.Remove(path)
		if err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
			d.Log.Warn("the ballast was not made", "err", err)
			return
		}
		d.piecemeal = true
	}
	if err := growBallast(path, min(size-there, ballastPiece)); err != nil {
		os.Remove(path)
		d.Log.Warn("the ballast was not made", "err", err)
	}
}

// growBallast appends bytes that no file system can compress, or share with others.
func growBallast(path string, bytes int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.NewChaCha8([32]byte(binary.LittleEndian.AppendUint64(make([]byte, 24), rand.Uint64()))), bytes)
	return errors.Join(err, f.Close())
}
