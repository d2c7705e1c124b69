package cachedisk

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// newGovernor returns the governor of a cache with a little history, and the actions that it takes.
func newGovernor(t *testing.T, flags string) (*Governor, *[]string) {
	set, _, err := conf.Load(append(strings.Fields(flags), "--dir", t.TempDir()), nil)
	if err != nil {
		t.Fatal(err)
	}
	machine := simulate.NewStandalone(t)
	for range 10 {
		machine.Do("INCR", "n")
	}
	var actions []string
	return &Governor{Conf: set, Log: slog.New(slog.DiscardHandler), Machine: machine.Machine, Disk: &diskspace.Disk{Conf: set},
		Node:           func() Node { return Node{EvictsOnDisk: true} },
		CompactLog:     func() { actions = append(actions, "log") },
		CompactHistory: func(uint64) { actions = append(actions, "history") },
		AbortBackups:   func(int64) { actions = append(actions, "backups") },
		Repair:         func() { actions = append(actions, "files") },
	}, &actions
}

func TestGovernorActsOnceAsTheDiskFills(t *testing.T) {
	g, actions := newGovernor(t, "")
	dir := g.Conf.String("dir")
	if err := os.Mkdir(filepath.Join(dir, "data.damaged"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		freeMB  int64
		isStuck bool
		want    string
	}{{900, false, ""}, {900, true, "files"}, {255, false, "history"}, {254, false, ""}, {100, false, "history log backups"}} {
		*actions = nil
		f := fullCache(step.freeMB, 500)
		f.isStuck, f.historyBytesMax = step.isStuck, 1
		g.carryOut(f, decide(&f))
		if got := strings.Join(*actions, " "); got != step.want || datadir.HasDamagedCopy(dir) != (step.freeMB > 100) {
			t.Errorf("%+v: got %q; the damaged files exist: %t", step, got, datadir.HasDamagedCopy(dir))
		}
	}
}

func TestDiskThatCannotBeMeasuredIsNotFull(t *testing.T) {
	g, actions := newGovernor(t, "")
	if err := os.Remove(g.Conf.String("dir")); err != nil { // statfs fails from now on
		t.Fatal(err)
	}
	g.Measure(false)
	f := g.last.Load().facts
	f.historyBytesMax = 1
	p := decide(&f)
	g.carryOut(f, p)
	if len(*actions) > 0 || p.reclaimsGarbage || p.deletesDamagedCopy {
		t.Errorf("it frees space: %q, by the plan %+v", *actions, p)
	}
}

func TestOnlyALastingFailureOfSnapshotsCountsAsStuck(t *testing.T) {
	g, _ := newGovernor(t, "")
	for i, step := range []struct{ fails, want bool }{{true, false}, {false, false}, {true, true}} {
		if step.fails {
			g.OnNoSpaceForSnapshot()
		}
		g.Measure(false)
		if got := g.last.Load().facts.isStuck; got != step.want {
			t.Errorf("step %d: %t", i, got)
		}
		g.stuckSince = g.stuckSince.Add(-shortageTimeMin)
	}
}

func TestCacheWithoutASlowReaderReturnsTheBorrowedReserve(t *testing.T) {
	g, _ := newGovernor(t, "")
	g.Disk.BorrowedBytes.Store(64 * mb)
	for range time.Minute / checkInterval {
		g.Measure(false)
	}
	if got := g.Disk.BorrowedBytes.Load(); got != 0 {
		t.Errorf("%d bytes are still borrowed after the checks of a minute", got)
	}
}

func TestSettingsThatLeaveNoValuesInTheLog(t *testing.T) {
	for flags, want := range map[string]int64{"": 32, "--max-data-size 2gb": 0, "--quota-bytes 8gb": 0} {
		g, _ := newGovernor(t, "--maxmemory 8mb "+flags)
		g.Measure(true)
		f := g.last.Load().facts
		f.freeBytes = 10_000 * mb
		if got := decide(&f).logFileBytesMax / mb; got != want {
			t.Errorf("with %q: %d MB, want %d", flags, got, want)
		}
	}
}

func TestTriggerFiresAsSpaceIsUsed(t *testing.T) {
	var tr trigger
	for i, c := range []struct {
		spareMB int64
		want    bool
	}{{200, false}, {199, true}, {199, false}, {160, false}, {140, true}, {900, false}, {199, true}, {20, true}, {5, false}, {4, true}} {
		if got := tr.fires(c.spareMB<<20, 200<<20); got != c.want {
			t.Errorf("step %d, at %d MB: %v", i, c.spareMB, got)
		}
	}
}

func TestHistoryOutlastsABriefShortageOfAReceiver(t *testing.T) {
	var d snapshotDelays
	for _, c := range []struct {
		second   int64
		compacts bool
		err      error
	}{{0, false, errShortage}, {15, false, errShortage}, {30, true, errCompactingFirst}, {31, false, errCompactingFirst},
		{36, false, nil}} {
		compacts, err := d.admit(plan{compactionHelps: true, snapshotFitsSender: true}, 1, true, time.Unix(c.second, 0))
		if compacts != c.compacts || err != c.err {
			t.Errorf("%+v: got %t, %v", c, compacts, err)
		}
	}
}

func TestEachMemberHasItsOwnShortage(t *testing.T) {
	var s snapshotDelays
	for _, c := range []struct{ node, second, want int64 }{{1, 0, 0}, {1, 15, 15}, {2, 20, 0}, {1, 30, 30}, {2, 36, 0}} {
		if got := s.observeShortage(uint64(c.node), time.Unix(c.second, 0)); got != time.Duration(c.want)*time.Second {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
