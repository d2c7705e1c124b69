package raftlog

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// deferringLog is a log that defers its syncs while allowed is true.
type deferringLog struct {
	*Log
	allowed bool
	last    uint64
}

func openDeferring(t *testing.T, d *testDisk, cache string) *deferringLog {
	t.Helper()
	o := d.options()
	o.DeferSyncs, o.PageCacheID = true, func(string) string { return cache }
	log, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	l := &deferringLog{Log: log, allowed: true}
	l.AllowDeferredSyncs(func() bool { return l.allowed })
	l.last = l.Summary().LastIndex
	return l
}

// append saves one entry of the given size.
func (l *deferringLog) append(term uint64, size int, client uint64) error {
	l.deferredSync.oldestUnsyncedAt = time.Now().Add(time.Hour) // a slow test must not make a sync overdue
	data := raftmsg.EntryData(raftmsg.EntryCommand, 1, client, bytes.Repeat([]byte{byte(l.last%255) + 1}, size))
	err := l.Save(update(term, 0, 0, raftmsg.Entry{Index: l.last + 1, Term: term, Data: data}))
	if err == nil {
		l.last++
	}
	return err
}

func (l *deferringLog) mustAppend(t *testing.T, n int) {
	t.Helper()
	for range n {
		if err := l.append(3, 700, 1); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWhichSavesAreDeferred(t *testing.T) {
	d := newDisk()
	l := openDeferring(t, d, "a")
	for _, step := range []struct {
		name  string
		save  func() error
		syncs int
	}{
		{"the first record announces it", func() error { return l.append(3, 10, 1) }, 1},
		{"entries", func() error { return l.append(3, 10, 1) }, 0},
		{"a durable entry", func() error { return l.append(3, 10, raftmsg.DurableClient) }, 1},
		{"a new term", func() error { return l.Save(update(4, 0, 0)) }, 1},
		{"its first entry", func() error { return l.append(4, 10, 1) }, 1},
		{"entries again", func() error { return l.append(4, 10, 1) }, 0},
		{"the periodic sync", l.SyncDeferred, 1},
		{"nothing to sync", l.SyncDeferred, 0},
		{"entries before a flush of the store", func() error { return errors.Join(l.append(4, 10, 1), l.AwaitSync()) }, 1},
		{"entries while the periodic sync is overdue", func() error {
			l.deferredSync.writtenRecordSeq, l.deferredSync.syncedRecordSeq, l.deferredSync.oldestUnsyncedAt = l.lastRecordSeq,
				l.lastRecordSeq-1, time.Now().Add(-UnsyncedMax)
			return l.Save(update(4, 0, 0, entryOf(7, 4, nil)))
		}, 1},
		{"a membership change", func() error { return l.Save(update(4, 0, 0, changeAt(8, 4)...)) }, 1},
		{"entries before it is committed", func() error { l.last = 8; return l.append(4, 10, 1) }, 1},
		{"the end of deferring", func() error { l.allowed = false; return l.SyncDeferred() }, 1},
	} {
		before := d.syncs
		if err := step.save(); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if got := d.syncs - before; got != step.syncs {
			t.Errorf("%s: %d syncs, want %d", step.name, got, step.syncs)
		}
	}
}

func TestLostTailIsDetected(t *testing.T) {
	for _, c := range []struct {
		name  string
		end   func(*deferringLog, *testDisk) error
		cache string
		lost  bool
	}{
		{"the process is killed", func(*deferringLog, *testDisk) error { return nil }, "a", false},
		{"the machine restarts", func(*deferringLog, *testDisk) error { return nil }, "b", true},
		{"the cache is unknown", func(*deferringLog, *testDisk) error { return nil }, "", true},
		{"after a periodic sync", func(l *deferringLog, _ *testDisk) error { return l.SyncDeferred() }, "b", true},
		{"after a shutdown", func(l *deferringLog, _ *testDisk) error { return l.Close() }, "b", false},
		{"after the end of deferring", func(l *deferringLog, _ *testDisk) error { l.allowed = false; return l.SyncDeferred() }, "b", false},
		{"after a failed sync", func(l *deferringLog, d *testDisk) error {
			d.before = func(int) error { d.before = nil; return errPower }
			if l.SyncDeferred() == nil || l.append(3, 10, 1) == nil {
				return errors.New("the log continues")
			}
			return nil
		}, "a", true},
	} {
		d := newDisk()
		l := openDeferring(t, d, "a")
		l.mustAppend(t, 5)
		if err := c.end(l, d); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		lostTerm, term := uint64(0), uint64(3)
		if c.lost {
			lostTerm, term = 3, 4
		}
		for range 2 { // the second startup remembers
			l = openDeferring(t, d, c.cache)
			if got := l.Summary().State.Term; l.LostTerm() != lostTerm || got != term || l.last < 5 {
				t.Errorf("%s: lost term %d, term %d, %d entries; want %d, %d, 5", c.name, l.LostTerm(), got, l.last, lostTerm, term)
			}
		}
	}
}

// TestDeferredPowerLoss cuts the power at random disk operations, also those of a startup, and
// sometimes only kills the process. The log always opens, with all that was synced and no gap. If
// a saved entry is missing, the log knows that.
func TestDeferredPowerLoss(t *testing.T) {
	losses := 0
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 3))
		d, boot := newDisk(), 0
		var saved, synced, savedTerm uint64
		for range 10 {
			if rng.IntN(3) == 0 { // the power fails during the startup
				cutPower(d, 1+rng.IntN(12), rng, &d)
				o := d.options()
				o.DeferSyncs, o.PageCacheID = true, func(string) string { return string(rune('a' + boot)) }
				if _, err := Open(o); err != nil {
					boot++
				}
				d.before = nil
			}
			l := openDeferring(t, d, string(rune('a'+boot)))
			if l.last < synced || l.last < saved && l.LostTerm() < savedTerm {
				t.Fatalf("seed %d: %d entries, lost term %d; %d were synced, %d saved in term %d",
					seed, l.last, l.LostTerm(), synced, saved, savedTerm)
			}
			if l.last < saved {
				losses++
			}
			if all, err := l.Entries(1, l.last+1, math.MaxUint64); uint64(len(all)) != l.last {
				t.Fatalf("seed %d: %d of %d entries can be read: %v", seed, len(all), l.last, err)
			}
			saved, synced, savedTerm = l.last, l.last, max(savedTerm, l.LostTerm())+1
			before := d
			cutPower(d, 1+rng.IntN(60), rng, &d)
			for l.append(savedTerm, rng.IntN(3000), 1) == nil {
				if saved = l.last; rng.IntN(30) == 0 {
					break
				}
				if rng.IntN(10) == 0 {
					if l.allowed = rng.IntN(4) > 0; l.SyncDeferred() == nil {
						synced = saved
					}
				}
			}
			if d.before = nil; d != before {
				boot++
			}
		}
	}
	if losses == 0 {
		t.Error("no entry was ever lost")
	}
}

// cutPower makes the nth operation from now on fail, and stores what remains of the disk.
func cutPower(d *testDisk, n int, rng *rand.Rand, remains **testDisk) {
	cut := d.changes + n
	d.before = func(change int) error {
		if change == cut {
			*remains = d.after(rng)
		}
		if change >= cut {
			return errPower
		}
		return nil
	}
}

// TestGapBeforeSyncedRecordIsDamage: only records that were not synced may be missing.
func TestGapBeforeSyncedRecordIsDamage(t *testing.T) {
	for _, synced := range []bool{false, true} {
		d := newDisk()
		l := openDeferring(t, d, "a")
		l.mustAppend(t, 2)
		gap := l.active().endOffset
		l.mustAppend(t, 3)
		if synced {
			if err := l.AwaitSync(); err != nil {
				t.Fatal(err)
			}
		}
		l.mustAppend(t, 1)
		clear(d.segments()[segmentName(1)].data[gap : gap+sector])
		if _, err := Open(d.options()); errors.Is(err, ErrDamaged) != synced {
			t.Errorf("synced %v: %v", synced, err)
		}
	}
}

func FuzzMarker(f *testing.F) {
	f.Add("lost-term 3\ncache \"a b\"\n")
	f.Add("")
	f.Fuzz(func(t *testing.T, text string) {
		m, valid := parseMarker(text)
		if !valid {
			return
		}
		if again, _ := parseMarker(m.encode()); again != m {
			t.Errorf("%q is %v, and then %v", text, m, again)
		}
	})
}
