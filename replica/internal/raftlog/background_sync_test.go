package raftlog

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
)

// slowSyncer syncs files of a disk: the data that was there when the sync began. It ends at a
// random moment, or when the test waits for it.
type slowSyncer struct {
	d      *testDisk
	chance *rand.Rand // nil: it ends only when the test waits
	file   *node
	data   []byte
	at     int64
	blocks []byte // to be written first; nil if there are none
	was    []byte // blocks, as they were
	fails  error
	begun  int
	writes int
}

func (s *slowSyncer) Begin(f any) error {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if s.file != nil {
		panic("two syncs at a time")
	}
	s.file = f.(*file).n
	s.data = bytes.Clone(s.file.data)
	s.begun++
	return nil
}

func (s *slowSyncer) BeginWrite(f any, b []byte, at int64) error {
	if err := f.(*file).n.mayWrite(b, at, s.d.failsAtFirstWrite); err != nil {
		return err
	}
	s.writes++
	s.blocks, s.was, s.at = b, bytes.Clone(b), at
	if s.chance != nil && s.chance.IntN(2) == 0 { // so that power may fail in the middle of it
		s.d.mu.Lock()
		f.(*file).n.write(b, at)
		s.d.mu.Unlock()
	}
	return s.Begin(f)
}

func (s *slowSyncer) Ended(wait bool) (bool, error) {
	if s.file == nil {
		panic("no sync is under way")
	}
	if !wait && (s.chance == nil || s.chance.IntN(2) == 0) {
		return false, nil
	}
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if s.fails != nil {
		return true, s.fails
	}
	if s.blocks != nil && !bytes.Equal(s.blocks, s.was) {
		panic("what was being written is something else now")
	}
	if err := s.d.change(); err != nil {
		if s.blocks != nil {
			s.file.write(s.blocks[:len(s.blocks)/2], s.at) // is written nevertheless
		}
		return true, err
	}
	if s.blocks != nil {
		s.file.write(s.blocks, s.at)
		s.data, s.blocks = bytes.Clone(s.file.data), nil
	}
	s.file.synced, s.file = s.data, nil
	s.d.syncs++
	return true, nil
}

// startBackgroundSync makes a log sync in the background while *alone is true.
func startBackgroundSync(t *testing.T, l *Log, s Syncer, alone *bool, lost *error) {
	t.Helper()
	if err := l.SetBackgroundSyncer(s, func() bool { return *alone }, func(err error) { *lost = err }); err != nil {
		t.Fatal(err)
	}
}

// TestBackgroundSync checks which records are synced in the background, and which before
// Save returns.
func TestBackgroundSync(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	s := &slowSyncer{d: d}
	alone, lost := true, error(nil)
	startBackgroundSync(t, l, s, &alone, &lost)
	change := changeAt(6, 2)
	for _, step := range []struct {
		what       string
		u          Update
		alone      bool
		background bool
	}{
		{"a new term", update(1, 1, 0, entries(1, 2, 1)...), true, false},
		{"entries", update(1, 1, 2, entries(3, 3, 1)...), true, true},
		{"a commit index", update(1, 1, 3), true, false},
		{"entries with the same state", update(1, 1, 3, entries(4, 4, 1)...), true, true},
		{"a vote", update(2, 1, 4), true, false},
		{"entries of that term", update(2, 1, 4, entries(5, 5, 2)...), true, true},
		{"a change of the membership", update(2, 1, 5, change...), true, false},
		{"entries of somebody with others", update(2, 1, 6, entries(7, 7, 2)...), false, false},
		{"entries of somebody alone", update(2, 1, 7, entries(8, 8, 2)...), true, true},
	} {
		alone = step.alone
		before := s.begun
		mustSave(t, l, step.u)
		ticket, _, under := l.Unsynced()
		if got := s.begun > before; got != step.background || step.background && !under {
			t.Errorf("%s: synced beside is %v, under way %v, want %v", step.what, got, under, step.background)
		}
		if under && l.Synced(ticket) {
			t.Errorf("%s: synced before its time", step.what)
		}
		if len(step.u.Entries) > 0 && !step.background && under {
			t.Errorf("%s: taken for saved, and a sync is under way", step.what)
		}
	}
	ticket, _, _ := l.Unsynced()
	if err := l.AwaitSync(); err != nil || !l.Synced(ticket) {
		t.Errorf("synced is %v: %v", l.Synced(ticket), err)
	}
	if _, _, under := l.Unsynced(); under {
		t.Error("a sync is under way behind AwaitSync")
	}
	mustSave(t, l, update(2, 1, 8, entries(9, 9, 2)...))
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if got, err := openOn(t, d).Entries(1, 10, 1<<20); len(got) != 9 || err != nil {
		t.Errorf("%d entries after Close, %v", len(got), err)
	}
	if lost != nil {
		t.Error(lost)
	}
}

// TestBackgroundSyncRead: a read gets entries that are still being written.
func TestBackgroundSyncRead(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	s := &slowSyncer{d: d}
	alone, lost := true, error(nil)
	startBackgroundSync(t, l, s, &alone, &lost)
	mustSave(t, l, update(1, 1, 0, entries(1, 1, 1)...))
	mustSave(t, l, update(1, 1, 1, entries(2, 9, 1)...))
	if _, _, under := l.Unsynced(); !under || s.writes != 1 {
		t.Fatalf("%d writes beside, under way %v", s.writes, under)
	}
	if got, err := l.Entries(1, 10, 1<<20); len(got) != 9 || err != nil || lost != nil {
		t.Errorf("%d entries, %v, %v", len(got), err, lost)
	}
}

// TestBackgroundSyncRace: if another node appears while a sync begins, the save waits for that
// sync.
func TestBackgroundSyncRace(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	s, asked := &slowSyncer{d: d}, 0
	may := func() bool { asked++; return asked == 1 }
	if err := l.SetBackgroundSyncer(s, may, func(err error) { t.Error(err) }); err != nil {
		t.Fatal(err)
	}
	mustSave(t, l, update(1, 1, 0, entries(1, 1, 1)...))
	syncs := d.syncs
	mustSave(t, l, update(1, 1, 0, entries(2, 2, 1)...))
	if _, _, under := l.Unsynced(); under || s.begun != 1 || d.syncs != syncs+1 {
		t.Errorf("%d syncs, %d begun beside, one under way: %v", d.syncs-syncs, s.begun, under)
	}
	seen := make(chan bool, 1)
	d.before = func(int) error { // a log that does not sync in the background must not seem to
		_, _, under := l.Unsynced()
		select {
		case seen <- under:
		default:
		}
		return nil
	}
	mustSave(t, l, update(1, 1, 0, entries(3, 3, 1)...))
	if <-seen {
		t.Error("a sync is said to be under way beside, and is not")
	}
}

// TestBackgroundSyncFails: a failed sync is reported once, and nothing is saved after it.
func TestBackgroundSyncFails(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	s := &slowSyncer{d: d}
	alone, lost := true, error(nil)
	startBackgroundSync(t, l, s, &alone, &lost)
	mustSave(t, l, update(1, 1, 0, entries(1, 1, 1)...))
	mustSave(t, l, update(1, 1, 1, entries(2, 2, 1)...))
	s.fails = errPower
	ticket, _, _ := l.Unsynced()
	if err := l.AwaitSync(); !errors.Is(err, errPower) || !errors.Is(lost, errPower) {
		t.Fatalf("AwaitSync: %v, and %v was told", err, lost)
	}
	if l.Synced(ticket) {
		t.Error("what could not be synced is synced")
	}
	changes := d.changes
	if err := l.Save(update(1, 1, 1, entries(3, 3, 1)...)); !errors.Is(err, errPower) {
		t.Errorf("a save after it: %v", err)
	}
	if d.changes != changes {
		t.Error("the disk was written after it")
	}
}

// TestBackgroundSyncPowerLoss is TestPowerLoss for a log that syncs in the background. All synced
// entries survive, and a prefix of the later ones.
func TestBackgroundSyncPowerLoss(t *testing.T) {
	lives := 300
	if testing.Short() {
		lives = 60
	}
	for seed := range uint64(4) {
		chance := rand.New(rand.NewPCG(seed, 3))
		r, m, d := newRandom(seed), newModel(), newDisk()
		d.cached = seed == 3
		if seed == 1 {
			d.writer = new(diskWriter)
		}
		background, writes := 0, 0
		for run := range lives {
			next, pending, s := liveWithBackgroundSync(t, r, m, d, 1+chance.IntN(60), chance)
			background, writes = background+s.begun, writes+s.writes
			d = next
			l := openOn(t, d)
			err := m.check(l, true)
			for _, a := range pending {
				if err == nil {
					break
				}
				a.note(m)
				err = m.check(l, true)
			}
			if err != nil {
				t.Fatalf("seed %d, life %d: nothing of what may be there after %d operations: %v", seed, run, len(pending), err)
			}
			m.adopt(l)
			d.before = nil
		}
		if background < lives {
			t.Errorf("seed %d: %d syncs beside in %d lives", seed, background, lives)
		}
		if d.cached && writes > 0 || !d.cached && writes < background/2 {
			t.Errorf("seed %d: %d of %d syncs beside came with a write", seed, writes, background)
		}
	}
}

// liveWithBackgroundSync is live; pending are the operations that may have reached the disk, in
// order.
func liveWithBackgroundSync(
	t *testing.T, r *random, m *model, d *testDisk, cut int, chance *rand.Rand,
) (left *testDisk, pending []act, s *slowSyncer) {
	t.Helper()
	cut += d.changes
	d.before = func(change int) error {
		if change == cut {
			left = d.after(chance)
		}
		if change >= cut {
			return errPower
		}
		return nil
	}
	s = &slowSyncer{d: d, chance: chance}
	alone, lost := true, error(nil)
	l, err := Open(d.options())
	if err == nil {
		startBackgroundSync(t, l, s, &alone, &lost)
	}
	shown := m.clone() // the log as Raft knows it
	for err == nil {
		alone = chance.IntN(4) > 0
		a := r.next(shown)
		if chance.IntN(4) == 0 {
			a = act{"awaitSync", (*Log).AwaitSync, func(*model) {}}
		}
		pending = append(pending, a)
		if err = a.run(l); err != nil {
			break
		}
		a.note(shown)
		if ticket, _, under := l.Unsynced(); !under || l.Synced(ticket) {
			for _, a := range pending {
				a.note(m)
			}
			pending = nil
		}
		if lost != nil {
			err = lost
		}
	}
	if !errors.Is(err, errPower) {
		t.Fatalf("the power is there, and yet: %v", err)
	}
	return left, pending, s
}

// instantSyncer completes each sync, and signals that, before the call that began it has returned.
type instantSyncer struct{ signal func() }

func (s instantSyncer) Begin(any) error                           { s.signal(); return nil }
func (s instantSyncer) BeginWrite(f any, _ []byte, _ int64) error { return s.Begin(f) }
func (instantSyncer) Ended(bool) (bool, error)                    { return true, nil }

func TestBackgroundSyncThatSignalsEarly(t *testing.T) {
	l := openOn(t, newDisk())
	mustSave(t, l, update(1, 1, 0, entries(1, 2, 1)...))
	startBackgroundSync(t, l, instantSyncer{l.ReapSync}, new(true), new(error))
	mustSave(t, l, update(1, 1, 2, entries(3, 3, 1)...))
	if sync, _, inProgress := l.Unsynced(); sync != 1 || inProgress {
		t.Errorf("sync %d is in progress: %v, although no other signal will come", sync, inProgress)
	}
}
