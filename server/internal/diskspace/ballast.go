package diskspace

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// borrowedBallastBytesMax is enough for two segments of the log.
const borrowedBallastBytesMax = 32 << 20

// ReleaseBallast removes the ballast if startup would not have enough space. Call it before the
// other methods.
func (d *Disk) ReleaseBallast() error {
	dir := d.Conf.String("dir")
	path := filepath.Join(dir, datadir.Ballast)
	free, err := Free(dir)
	d.isAtQuota = free >= StartupBytes && isQuotaUsedUp(path)
	if err != nil || free >= StartupBytes && !d.isAtQuota {
		return nil // after an error, startup continues: if the disk is broken, a write fails soon enough
	}
	err = os.Remove(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if free == 0 {
			return fmt.Errorf("the disk of the data directory %s is full; free %d MB and start again, nothing acknowledged is lost",
				dir, StartupBytes>>20)
		}
		d.Log.Warn("the disk is nearly full and there is no ballast file to delete", "free", free)
	case err != nil:
		return fmt.Errorf("give up the ballast of a full disk: %w; free some space and start again, nothing acknowledged is lost", err)
	case d.isAtQuota:
		d.Log.Warn("the disk quota is used up: the ballast file was deleted at startup, and writes that need more space are refused " +
			"until a restart; raise the quota, or delete keys and compact")
	default:
		d.Log.Warn("the disk is full: the ballast file was deleted at startup; delete keys and compact, or free space", "free", free)
	}
	return nil
}

// BorrowBallast shortens the ballast, and returns by how much. What startup needs stays, in case of
// a crash. MaintainBallast does not extend it before giveBack was called.
func (d *Disk) BorrowBallast() (bytes int64, giveBack func()) {
	d.ballastMu.Lock()
	defer d.ballastMu.Unlock()
	path := filepath.Join(d.Conf.String("dir"), datadir.Ballast)
	size := d.Conf.Bytes("ballast-size")
	rest := max(min(size, StartupBytes), size-borrowedBallastBytesMax)
	if info, err := os.Stat(path); err == nil && info.Size() >= rest && os.Truncate(path, rest) == nil {
		bytes = size - rest // it may be borrowed already
	}
	d.borrowerCount++
	return bytes, func() {
		d.ballastMu.Lock()
		defer d.ballastMu.Unlock()
		d.borrowerCount--
	}
}

// MaintainBallast recreates the ballast when there is space for it in addition to the reserve, and
// removes it when it is no longer wanted. If the file system cannot preallocate, each call writes
// one chunk, so that the Raft log is not delayed for long.
func (d *Disk) MaintainBallast() {
	d.ballastMu.Lock()
	defer d.ballastMu.Unlock()
	size, reserve := d.Conf.Bytes("ballast-size"), d.Conf.Bytes("free-space-reserve")
	dir := d.Conf.String("dir")
	path := filepath.Join(dir, datadir.Ballast)
	info, err := os.Stat(path)
	if d.borrowerCount > 0 || d.isAtQuota || d.ballastExceedsQuota || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil && !d.ballastChecked && !takesSpace(info) {
		d.cannotPreallocate = true // the file is sparse
		os.Remove(path)
		err = fs.ErrNotExist
	}
	d.ballastChecked = true
	existing := int64(0)
	if err == nil {
		existing = info.Size()
	}
	switch {
	case err == nil && existing == size:
		return
	case existing > size:
		os.Remove(path)
		existing = 0
	}
	leftBytesMin := reserve + size
	if existing > 0 && size-existing <= borrowedBallastBytesMax {
		leftBytesMin = reserve
	}
	if free, err := Free(dir); size == 0 || err != nil || free < leftBytesMin+size-existing {
		return
	}
	if !d.cannotPreallocate {
		err = reserveBallast(path, size)
		if info, statErr := os.Stat(path); err == nil && statErr == nil && takesSpace(info) {
			return
		}
		os.Remove(path)
		if err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
			d.reportBallastError(err)
			return
		}
		d.cannotPreallocate = true
	}
	if err := growBallast(path, min(size-existing, ballastChunkSize)); err != nil {
		os.Remove(path)
		d.reportBallastError(err)
	}
}

// reportBallastError ends the attempts at a quota. Each of them could take the last free bytes, and
// make a write of the log fail.
func (d *Disk) reportBallastError(err error) {
	d.ballastExceedsQuota = errors.Is(err, unix.EDQUOT)
	d.Log.Warn("the ballast was not made", "err", err)
}

// growBallast appends bytes that no file system can compress or deduplicate.
func growBallast(path string, bytes int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.NewChaCha8([32]byte(binary.LittleEndian.AppendUint64(make([]byte, 24), rand.Uint64()))), bytes)
	return errors.Join(err, f.Close())
}
