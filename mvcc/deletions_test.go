package mvcc

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A move notices a shutdown when it waits for a flush: a short move after its last value, and a
// long move before that.
func TestShutdownDuringAMoveKeepsTheSegment(t *testing.T) {
	for _, pages := range []int{4, 400} {
		t.Run(fmt.Sprint(pages, " pages"), func(t *testing.T) {
			p := newPageStore(t, vfs.NewCrashableMem(), 1<<20)
			p.log.entriesPerSegment = pages
			p.log.entries = pages
			p.write(pages)
			check(t, p.Flush())
			dir, err := p.disk.OpenDir("store")
			check(t, err)
			defer dir.Close()

			mayFlush := make(chan struct{})
			p.hook(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
					<-mayFlush
				}
				return nil
			})
			stop := make(chan struct{})
			close(stop)
			p.log.bytesMax.Store(0)
			moved, err := p.MoveLogValues(stop)
			if moved || !errors.Is(err, ErrStopped) {
				t.Errorf("MoveLogValues = %t, %v; want ErrStopped", moved, err)
			}
			err = dir.Sync() // makes a removal durable
			crashed := p.disk.CrashClone(vfs.CrashCloneCfg{})
			close(mayFlush)
			check(t, err)
			p.checkPages()

			restarted := newPageStore(t, crashed, 0)
			restarted.want(pages, "1")
			restarted.moveAll()
			restarted.want(0, "")
			restarted.checkPages()
		})
	}
}

// Each snapshot has a page that the other lacks, so their order does not matter.
func TestShrunkSegmentKeepsTheValuesOfEverySnapshot(t *testing.T) {
	p := newPageStore(t, vfs.NewMem(), 1<<20)
	stream := func(sn *Snapshot) string {
		var out strings.Builder
		check(t, sn.WriteTo(&out, nil))
		return out.String()
	}
	streams := map[*Snapshot]string{}
	for _, hasSnapshot := range []bool{true, false, true, false} {
		p.write(1)
		if hasSnapshot {
			sn, err := p.Snapshot()
			check(t, err)
			defer sn.Close()
			streams[sn] = stream(sn)
		}
		deletedAt := apply(t, p.Store, del(fmt.Sprint(p.Revision())))
		compact(t, p.Store, deletedAt)
	}
	for _, step := range []struct {
		writeErr  error
		wantPages int64
	}{{syscall.EIO, 4}, {nil, 2}} {
		p.hook(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWriteAt && strings.HasSuffix(op.Path, shrinkTempName) {
				return step.writeErr
			}
			return nil
		})
		err := p.Reclaim(t.Context(), func() uint64 { return 1 << 30 })
		for sn, want := range streams {
			if stream(sn) != want {
				t.Error("a snapshot has changed")
			}
		}
		pages := p.LogFileBytes() / pageBytes
		if !errors.Is(err, step.writeErr) || pages != step.wantPages {
			t.Errorf("Reclaim = %v, and leaves %d pages; want %v and %d", err, pages, step.writeErr, step.wantPages)
		}
	}
}

// The first segment begins at the last durable revision, and the second right after it.
func TestStartupRemovesOnlySegmentsOfLostRevisions(t *testing.T) {
	p := newPageStore(t, vfs.NewCrashableMem(), 1<<20)
	p.log.entriesPerSegment = 1
	p.write(1)
	check(t, p.Flush())
	p.write(1)
	p.want(2, "1 2")
	check(t, p.logFiles.syncDir())

	restarted := newPageStore(t, p.disk.CrashClone(vfs.CrashCloneCfg{}), 1<<20)
	restarted.want(1, "1")
	restarted.checkPages()
}

func TestStartupDeletesOnlyRowsOfTheUnfinishedBatch(t *testing.T) {
	p := newPageStore(t, vfs.NewCrashableMem(), 0)
	p.o.pebbleBatchBytesMax = 1 // each row reaches Pebble by itself
	p.write(2)
	unfinished := p.beginWrite()
	unfinished.commitOverflow()
	check(t, p.db.Flush())
	crashed := p.disk.CrashClone(vfs.CrashCloneCfg{})
	check(t, unfinished.Commit(3))

	restarted := newPageStore(t, crashed, 0)
	values := 0
	scanRows(t, restarted.Store, 'v', func(Revision, []byte) { values++ })
	if restarted.Revision() != 2 || values != 2 {
		t.Errorf("revision %d with %d values, want 2 with 2", restarted.Revision(), values)
	}
	restarted.checkPages()
}
