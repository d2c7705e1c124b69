package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

const longBytes = movedBytesMax + 1

// newLongStore has one segment that the log has dropped. Its pages 1 to 3 are long, and 4 is not.
func newLongStore(t *testing.T, disk *vfs.MemFS, allowsLong bool) *pageStore {
	p := newPageStore(t, disk, 1<<30)
	p.o.AllowsLongReferences = func() bool { return allowsLong }
	for page := uint64(1); page <= 3; page++ {
		entry := noise(page, longBytes)
		p.log.append(t, disk, entry)
		p.change(entry, func(tx *Tx) { tx.Put(1, pageKey(page), KeyAttrs{Type: String}, entry) })
	}
	p.write(2)
	return p
}

func (p *pageStore) change(entry []byte, change func(*Tx)) {
	b := p.Begin()
	b.SetEntry(p.Applied()+1, entry)
	p.Lock()
	tx := b.Tx()
	change(tx)
	tx.Commit()
	p.Unlock()
	check(p.t, b.Commit(p.Applied()+1))
}

// forget deletes pages with their history, and makes all segments due.
func (p *pageStore) forget(pages ...uint64) {
	for _, page := range pages {
		p.change(nil, func(tx *Tx) { tx.Delete(1, pageKey(page)) })
	}
	p.change(nil, func(tx *Tx) { check(p.t, tx.Compact(p.Revision())) })
	p.change(nil, func(tx *Tx) { tx.CompactStep(100) })
	p.log.bytesMax.Store(0)
	p.logFiles.loggedBytes.Add(4 * longBytes)
}

func (p *pageStore) checkLong(pages ...uint64) {
	p.t.Helper()
	for _, page := range pages {
		if got, err := p.View().Load(p.cold(page)); err != nil || !bytes.Equal(got, noise(page, longBytes)) {
			p.t.Fatalf("page %d has %d bytes that are wrong: %v", page, len(got), err)
		}
	}
}

func TestLongValuesNeedPermissionToStayInTheLog(t *testing.T) {
	newLongStore(t, vfs.NewMem(), false).want(2, "4 5")
	newLongStore(t, vfs.NewMem(), true).want(5, "1 5")
}

func TestLongValuesNeverPassThroughPebble(t *testing.T) {
	p := newLongStore(t, vfs.NewMem(), true)
	for _, step := range []struct {
		deleted, left []uint64
		segments      string
	}{{nil, []uint64{1, 2, 3}, "1"}, {[]uint64{2}, []uint64{1, 3}, "1"}, {[]uint64{3}, []uint64{1}, "1"}, {[]uint64{1}, nil, ""}} {
		p.forget(step.deleted...)
		p.moveAll()
		p.want(len(step.left), step.segments)
		p.checkLong(step.left...)
		if got := p.LogFileBytes(); got/longBytes != int64(len(step.left)) || p.MovableLogFileBytes() != 0 {
			t.Errorf("%d long values take %d bytes, of which %d are movable", len(step.left), got, p.MovableLogFileBytes())
		}
	}
	if written := p.memtableBytes.Load(); written > longBytes/10 {
		t.Errorf("Pebble got %d bytes", written)
	}
}

func TestSnapshotKeepsDeletedLongValues(t *testing.T) {
	p := newLongStore(t, vfs.NewMem(), true)
	p.forget()
	p.moveAll()
	sn, _ := p.Snapshot()
	p.forget(1, 2)
	p.moveAll()
	check(t, sn.WriteTo(io.Discard, nil))
	sn.Close()
	if p.moveAll(); p.LogFileBytes() != longBytes {
		t.Errorf("one long value takes %d bytes", p.LogFileBytes())
	}
	p.checkLong(3)
}

func TestShrinkingForASnapshotKeepsLongValues(t *testing.T) {
	p := newLongStore(t, vfs.NewMem(), true)
	p.forget(1)
	sn, _ := p.Snapshot()
	defer sn.Close()
	p.forget(2)
	p.moveAll()
	check(t, p.reclaimLogFiles(t.Context(), func() uint64 { return 1 << 30 }))
	if got := p.logFiles.files[0].sizeBytes; got != 2*longBytes+pageBytes {
		t.Errorf("the segment has %d bytes, want the pages 2 to 4", got)
	}
	check(t, sn.WriteTo(io.Discard, nil))
	p.checkLong(3)
}

func TestFailedCopyOfLongValuesIsRepeated(t *testing.T) {
	p := newLongStore(t, vfs.NewMem(), true)
	p.forget(1, 2)
	p.hook(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWriteAt {
			return syscall.ENOSPC
		}
		return nil
	})
	if _, err := p.MoveLogValues(nil); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the error is %v", err)
	}
	p.onOp.Store(nil)
	p.moveAll()
	p.checkLong(3)
	if _, err := p.SweepLogFiles(nil); err != nil || p.LogFileBytes() != longBytes {
		t.Errorf("one long value takes %d bytes: %v", p.LogFileBytes(), err)
	}
	p.checkLong(3)
}

func TestPowerLossWhileLongValuesAreCopied(t *testing.T) {
	p := newLongStore(t, vfs.NewCrashableMem(), true)
	root, err := p.disk.OpenDir("")
	check(t, err)
	dir, err := p.disk.OpenDir("store")
	check(t, errors.Join(err, root.Sync(), p.Flush()))
	p.forget(1, 2)
	var mu sync.Mutex
	var disks []*vfs.MemFS
	crash := func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		err := dir.Sync() // names may reach the disk before any data
		disks = append(disks, p.disk.CrashClone(vfs.CrashCloneCfg{}))
		return err
	}
	p.hook(crash)
	p.moveAll()
	p.onOp.Store(nil)
	check(t, crash(errorfs.Op{Kind: errorfs.OpRename}))
	for i, disk := range slices.Backward(disks) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			after := newPageStore(t, disk, 1<<30)
			for page := uint64(1); page <= 3; page++ {
				if _, found := after.View().Lookup(1, pageKey(page)); found || page == 3 {
					after.checkLong(page)
				}
			}
		})
	}
}
