package raftlog

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/replica/disk"
)

// hookedDisk calls onHousekeeping before all operations that change the disk, except writes and the
// syncs of records.
type hookedDisk struct {
	*testDisk
	onHousekeeping func(op string)
}

type hookedFile struct {
	*file
	disk *hookedDisk
	name string
}

func (d *hookedDisk) Create(name string) (disk.File, error) {
	d.onHousekeeping("create")
	if _, err := d.testDisk.Create(name); err != nil {
		return nil, err
	}
	return d.Open(name)
}

func (d *hookedDisk) Open(name string) (disk.File, error) {
	f, err := d.testDisk.Open(name)
	if err != nil {
		return nil, err
	}
	return hookedFile{f.(*file), d, path.Base(name)}, nil
}

func (d *hookedDisk) Rename(from, to string) error {
	d.onHousekeeping("rename")
	return d.testDisk.Rename(from, to)
}

func (d *hookedDisk) Remove(name string) error {
	d.onHousekeeping("remove")
	return d.testDisk.Remove(name)
}

func (f hookedFile) Sync() error {
	f.disk.onHousekeeping(map[bool]string{true: "sync file", false: "sync directory"}[f.dir == ""])
	return f.file.Sync()
}

func (f hookedFile) SyncData() error {
	if f.name == extentName {
		f.disk.onHousekeeping("sync extent")
	}
	return f.file.SyncData()
}

// hookedSyncer is a slowSyncer for the files of a hookedDisk.
type hookedSyncer struct{ *slowSyncer }

func (s hookedSyncer) Begin(f any) error { return s.slowSyncer.Begin(f.(hookedFile).file) }

func (s hookedSyncer) BeginWrite(f any, b []byte, at int64) error {
	return s.slowSyncer.BeginWrite(f.(hookedFile).file, b, at)
}

// busyLog saves entries while the test decides when housekeeping continues.
type busyLog struct {
	*Log
	t            *testing.T
	disk         *hookedDisk
	rng          *rand.Rand
	mode         string
	jobs         []func() // of RunInBackground, not started yet
	last, synced uint64
}

var syncModes = []string{"direct", "cached", "background", "deferred"}

func openBusy(t *testing.T, mode string) *busyLog {
	b := &busyLog{t: t, disk: &hookedDisk{newDisk(), func(string) {}}, rng: rand.New(rand.NewPCG(1, 2)), mode: mode}
	b.disk.cached = mode == "cached"
	o := b.disk.options()
	o.FS, o.DeferSyncs = b.disk, mode == "deferred"
	o.SetDirectIO = func(f any, on bool) error { return b.disk.setDirect(f.(hookedFile).file, on) }
	o.RunInBackground = func(work func()) { b.jobs = append(b.jobs, work) }
	var err error
	b.Log, err = Open(o)
	b.must(err)
	b.AllowDeferredSyncs(func() bool { return o.DeferSyncs })
	if mode == "background" {
		startBackgroundSync(t, b.Log, hookedSyncer{&slowSyncer{d: b.disk.testDisk, chance: b.rng}}, new(true), new(error))
	}
	return b
}

func (b *busyLog) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func bodyOf(index uint64) []byte { return bytes.Repeat([]byte{byte(index) | 1}, int(index*7919%1500)) }

func (b *busyLog) save() {
	b.must(b.Save(update(1, 1, b.last, entryOf(b.last+1, 1, bodyOf(b.last+1)))))
	b.last++
	if b.mode == "direct" || b.mode == "cached" || b.rng.IntN(3) == 0 {
		b.must(b.AwaitSync())
		b.synced = b.last
	}
}

// run saves entries and compacts the log until it has begun that many segments.
func (b *busyLog) run(segments uint64) {
	for b.active().number < segments {
		if b.save(); len(b.jobs) > 0 && b.rng.IntN(3) == 0 {
			i := b.rng.IntN(len(b.jobs))
			job := b.jobs[i]
			b.jobs = slices.Delete(b.jobs, i, i+1)
			job()
		}
		if index := b.synced; b.rng.IntN(30) == 0 {
			b.must(errors.Join(b.SaveSnapshot(snapshotOf(index, 1)), b.Trim(index-min(index, b.rng.Uint64N(10)))))
		}
	}
}

// checkEntries fails unless a log has every synced entry after its snapshot.
func (b *busyLog) checkEntries(l *Log) {
	s := l.Summary()
	got, err := l.Entries(s.FirstIndex, s.LastIndex+1, 1<<30)
	if err != nil || s.LastIndex < b.synced || s.FirstIndex > s.Snapshot.Index+1 || uint64(len(got)) != s.LastIndex+1-s.FirstIndex {
		b.t.Fatalf("%d were synced, but %d entries can be read from %+v: %v", b.synced, len(got), s, err)
	}
	for _, e := range got {
		if !bytes.Equal(e.Body(), bodyOf(e.Index)) {
			b.t.Fatalf("entry %d has changed", e.Index)
		}
	}
}

// Each operation of housekeeping hangs until entries have been saved, synced and read.
func TestNoSaveWaitsForHousekeeping(t *testing.T) {
	for _, mode := range syncModes {
		t.Run(mode, func(t *testing.T) {
			b, seen := openBusy(t, mode), map[string]bool{}
			b.disk.onHousekeeping = func(op string) {
				seen[op] = true
				defer time.AfterFunc(time.Minute, func() { panic("a request waits for: " + op) }).Stop()
				b.save()
				b.must(b.SyncDeferred())
				b.checkEntries(b.Log)
			}
			b.run(6)
			if len(seen) != 6 {
				t.Errorf("only these operations have hung: %v", slices.Sorted(maps.Keys(seen)))
			}
		})
	}
}

// The power fails, or the process is killed, before each operation of the disk. Saves happen
// between all steps of housekeeping.
func TestPowerLossDuringHousekeeping(t *testing.T) {
	for _, mode := range syncModes {
		t.Run(mode, func(t *testing.T) {
			b, tearing := openBusy(t, mode), rand.New(rand.NewPCG(3, 4))
			b.disk.onHousekeeping = func(string) {
				for range b.rng.IntN(4) {
					b.save()
				}
			}
			b.sleep = func(time.Duration) { b.disk.onHousekeeping("") }
			b.disk.before = func(int) error {
				b.checkEntries(openOn(t, b.disk.after(tearing)))
				if b.rotation.successor != nil {
					b.checkEntries(openOn(t, b.disk.copied("", nil)))
				}
				return nil
			}
			b.run(6)
		})
	}
}

// At no moment of a rotation does the loss of a file go unnoticed, unless no entry is lost with it.
func TestLostFileDuringHousekeeping(t *testing.T) {
	b := openBusy(t, "direct")
	b.disk.onHousekeeping = func(string) {
		b.save()
		for name := range b.disk.names {
			if l, err := Open(b.disk.copied(name, nil).options()); !errors.Is(err, ErrDamaged) {
				b.must(err)
				b.checkEntries(l)
			}
		}
	}
	b.run(5)
}

// A sync of a save takes the error of a write to the next segment, which must not get its name.
func TestFailedCopyEndsRotation(t *testing.T) {
	b := openBusy(t, "direct")
	for !b.rotation.inProgress {
		b.save()
	}
	b.disk.onHousekeeping = func(op string) {
		if op == "sync file" {
			b.disk.before = func(int) error { return errPower }
			_ = b.Save(update(2, 1, 0))
			b.disk.before = nil
		}
	}
	b.jobs[len(b.jobs)-1]()
	if n := len(b.disk.segments()); n != 1 || !errors.Is(b.failure(), errPower) {
		t.Errorf("%d segments, %v", n, b.failure())
	}
}

// A snapshot and a trim need no record of their own, and are on disk when their calls return.
func TestCompactionSharesTheRecordsOfSaves(t *testing.T) {
	for _, mode := range syncModes {
		b := openBusy(t, mode)
		b.run(3)
		b.sleep = func(time.Duration) { b.save() }
		for range 5 {
			index, records := b.last, b.lastRecordSeq
			b.must(b.SaveSnapshot(snapshotOf(index, 1)))
			if s := openOn(t, b.disk.after(b.rng)).Summary().Snapshot; s.Index != index {
				t.Errorf("%s: snapshot %d is on disk, want %d", mode, s.Index, index)
			}
			if b.must(b.Trim(index)); b.lastRecordSeq-records != b.last-index {
				t.Errorf("%s: %d records for %d saves", mode, b.lastRecordSeq-records, b.last-index)
			}
		}
	}
}

func TestOvergrownSegmentWaitsForRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBusy(t, "cached")
		b.segmentBytes = 1000
		for b.active().endOffset < overgrowthFactor*b.segmentBytes {
			b.save()
		}
		saved := make(chan error, 1)
		go func() { saved <- b.Save(update(2, 1, 0)) }()
		if synctest.Wait(); len(saved) > 0 {
			t.Fatal("the segment grows without a limit")
		}
		b.jobs[len(b.jobs)-1]()
		b.must(<-saved)
	})
}
