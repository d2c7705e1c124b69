// Package diskspace monitors the disk of the data directory.
//
// Writes that need more space are refused while less than free-space-reserve is free. That leaves
// space for deletes, for compaction, and for the flushes that a restart needs. The ballast is a
// placeholder file. A node cannot start on a completely full disk, and then nothing could be
// deleted there, so such a startup removes the ballast.
package diskspace

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/replica/disk"
)

// Constants for counting disk space.
const (
	// writeAmplification is how many bytes of disk a proposed byte may take before the next check:
	// once in the log, once when that is flushed, once in the store, and once while either is
	// compacted.
	writeAmplification = 4
	// checkBytesMin is the smallest number of proposed bytes between two checks.
	checkBytesMin = 64 << 10
	// The disk is low when less than LowFactor times free-space-reserve is free. It stays low until
	// another quarter of the reserve is free, so that the alarm does not flap.
	LowFactor            = 2
	lowHysteresisDivisor = 4
	// StartupBytes is what startup writes before anything can be deleted: memtables that are
	// replayed and flushed.
	StartupBytes = 32 << 20

	ballastChunkSize = 8 << 20 // written at a time, if the file system cannot preallocate
)

// Disk is what a node knows about the disk of its data directory.
//
// A check once a second would be too late for a client that writes a gigabyte in that time. So
// Spend counts the proposed bytes, and checks again before they could have used up the free space.
// A check is one system call.
type Disk struct {
	Conf *conf.Set
	Log  *slog.Logger
	// OnFull is called when the free space falls below the reserve, and when it rises above it
	// again.
	OnFull func(isFull bool)
	// Release, if set, is called before the disk counts as full. It returns the freed bytes.
	Release func(missingBytes int64) int64

	// BorrowedBytes is the part of the reserve that writes may use, since it can be freed again.
	BorrowedBytes atomic.Int64

	bytesUntilCheck atomic.Int64 // bytes that may be proposed before the next check
	freeBytes       atomic.Int64 // bytes that were free at the last check

	mu     sync.Mutex // serializes checks
	isFull bool
	isLow  atomic.Bool

	isAtQuota bool // since startup: see quota.go

	ballastMu           sync.Mutex // guards the file, and these fields
	borrowerCount       int
	ballastExceedsQuota bool
	cannotPreallocate   bool // the file system cannot preallocate
	ballastChecked      bool // the ballast that existed at startup has been examined
}

// Spend accounts for bytes that are about to be proposed. Any goroutine may call it.
func (d *Disk) Spend(bytes int) {
	if d.bytesUntilCheck.Add(-int64(bytes)) < 0 {
		d.Check()
	}
}

// Check measures the free space now. Any goroutine may call it.
func (d *Disk) Check() {
	reserve := d.Conf.Bytes("free-space-reserve")
	d.mu.Lock()
	defer d.mu.Unlock()
	free, err := Free(d.Conf.String("dir"))
	if err != nil {
		d.bytesUntilCheck.Store(checkBytesMin)
		return
	}
	if missing := d.ReserveBytes() - free; missing > 0 && d.Release != nil {
		free += d.Release(missing) // some file systems report that space only a moment later
	}
	d.freeBytes.Store(free)
	d.bytesUntilCheck.Store(max(checkBytesMin, (free-d.ReserveBytes())/writeAmplification))
	warn := LowFactor * reserve
	if d.isLow.Load() {
		warn += reserve / lowHysteresisDivisor
	}
	d.isLow.Store(free < warn)
	if full := free < d.ReserveBytes() || d.isAtQuota; full != d.isFull {
		d.isFull = full
		d.OnFull(full)
	}
}

// CheckIfFull is Check for a caller that may have freed space.
func (d *Disk) CheckIfFull() {
	d.mu.Lock()
	isFull := d.isFull
	d.mu.Unlock()
	if isFull {
		d.Check()
	}
}

// ReserveBytes returns the free space below which writes are refused.
func (d *Disk) ReserveBytes() int64 {
	reserve := d.Conf.Bytes("free-space-reserve")
	return reserve - min(d.BorrowedBytes.Load(), reserve/2)
}

// Low reports whether the disk will soon be full.
func (d *Disk) Low() bool { return d.isLow.Load() }

// LastFree returns the free bytes at the last check. It does not wait for the disk.
func (d *Disk) LastFree() int64 { return d.freeBytes.Load() }

// Free returns how many bytes an unprivileged process may still write to the file system of dir.
func Free(dir string) (int64, error) {
	space, err := disk.SpaceOf(dir)
	return space.FreeBytes, err
}
