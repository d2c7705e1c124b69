package cachedisk

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

const mb = 1 << 20

// fullCache is a voter with 1 GB of data, whose slow readers keep some history.
func fullCache(freeMB, surplusMB int64) facts {
	return facts{Node: Node{EvictsOnDisk: true, IsVoter: true}, isMeasured: true, mayLeaveValuesInLog: true, mayCompact: true,
		reserveBytes: 256 * mb, dataBytesMax: 1024 * mb, historyBytesMax: 100 * mb,
		freeBytes: freeMB * mb, dataBytes: 1024 * mb, historyBytes: (100 + surplusMB) * mb, fileBytes: (1124 + surplusMB) * mb}
}

// losses lists what a plan gives up.
func losses(p plan) (list []string) {
	names := []string{"garbage", "history", "log", "damaged", "backups", "files"}
	for i, is := range []bool{p.reclaimsGarbage, p.compactsHistory, p.compactsLog, p.deletesDamagedCopy, p.abortsBackups, p.repairs} {
		if is {
			list = append(list, names[i])
		}
	}
	return list
}

func TestWhatACacheGivesUp(t *testing.T) {
	for name, c := range map[string]struct {
		freeMB, surplusMB int64
		change            func(*facts)
		want              string
	}{
		"at the margin":                    {640, 0, nil, ""},
		"below the margin":                 {639, 0, nil, "garbage"},
		"at the last resort":               {320, 0, nil, "garbage"},
		"below the last resort":            {319, 0, nil, "garbage log damaged backups"},
		"a reader, at the reserve":         {256, 500, nil, "garbage"},
		"a reader, below the reserve":      {255, 500, nil, "garbage history"},
		"a reader, on a full disk":         {0, 500, nil, "garbage history log damaged backups"},
		"too little history to help":       {0, 150, nil, "garbage log damaged backups"},
		"a learner":                        {255, 500, func(f *facts) { f.IsVoter = false }, "garbage"},
		"a snapshot loads":                 {255, 500, func(f *facts) { f.LoadsSnapshot = true }, "garbage"},
		"compaction off":                   {255, 500, func(f *facts) { f.mayCompact = false }, "garbage log damaged backups"},
		"startup":                          {0, 0, func(f *facts) { f.IsStartingUp = true }, "garbage"},
		"a store":                          {0, 500, func(f *facts) { f.EvictsOnDisk = false }, ""},
		"a former cache":                   {0, 500, func(f *facts) { f.EvictsOnDisk, f.movableBytes = false, mb }, "garbage log damaged"},
		"the free space is unknown":        {0, 500, func(f *facts) { f.isMeasured = false }, ""},
		"stuck because of history":         {900, 500, func(f *facts) { f.isStuck = true }, "files"},
		"stuck without history":            {1000, 0, func(f *facts) { f.isStuck = true }, ""},
		"stuck, and the disk is too small": {700, 100, func(f *facts) { f.isStuck = true }, ""},
		"a restart after a compaction":     {250, 0, func(f *facts) { f.isFirstCheck, f.fileBytes = true, 2000*mb }, "garbage"},
	} {
		f := fullCache(c.freeMB, c.surplusMB)
		if c.change != nil {
			c.change(&f)
		}
		if got := strings.Join(losses(decide(&f)), " "); got != c.want {
			t.Errorf("%s: it gives up %q, want %q", name, got, c.want)
		}
	}
}

func TestLogFileBytesMax(t *testing.T) {
	for freeMB, wantMB := range map[int64]int64{10_000: 1536, 3512: 1500, 2036: 500, 1512: 0, 570: 0, 0: 0} {
		f := fullCache(freeMB, 0)
		if got := decide(&f).logFileBytesMax / mb; got != wantMB {
			t.Errorf("with %d MB free: %d MB, want %d", freeMB, got, wantMB)
		}
	}
}

func TestSnapshotOf2000MBFits(t *testing.T) {
	for _, c := range []struct {
		senderMB, receiverMB int64
		want                 bool
	}{{3000, 0, true}, {2000, 0, false}, {3000, 3999, false}, {3000, 4000, true}, {2000, 4255, false}, {2000, 4256, true}} {
		f := fullCache(c.senderMB, 876)
		f.receiverBytes = c.receiverMB * mb
		if decide(&f).snapshotFitsReceiver != c.want {
			t.Errorf("%+v does not hold", c)
		}
	}
}

func TestEstimateOfALoadedStateOf400MB(t *testing.T) {
	for _, c := range []struct{ fileMB, logMB, wantMB int64 }{{500, 100, 400}, {100, 0, 100}, {175, 100, 100}, {325, 300, 325}} {
		f := facts{dataBytes: 400 * mb, fileBytes: c.fileMB * mb, movableBytes: c.logMB * mb}
		if got := f.snapshotBytes(400*mb)/mb - 400; got != c.wantMB {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestPropertiesOfPlans(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	size := func() int64 { return r.Int64N(1<<r.IntN(14)) * mb }
	mostly := func() bool { return r.IntN(4) > 0 }
	for range 100_000 {
		f := facts{Node: Node{EvictsOnDisk: mostly(), IsVoter: mostly(), IsStartingUp: !mostly(), LoadsSnapshot: !mostly(),
			LogBytes: size()},
			isMeasured: true, mayCompact: mostly(), mayLeaveValuesInLog: mostly(), isStuck: !mostly(), reserveBytes: size(),
			dataBytesMax: size(), historyBytesMax: size(), freeBytes: size(), borrowedBytes: size(), dataBytes: size(),
			historyBytes: size(), movableBytes: size()}
		f.fileBytes = f.movableBytes + size()
		fuller := f
		fuller.freeBytes = r.Int64N(f.freeBytes + 1)
		p, q := decide(&f), decide(&fuller)
		// History and files are given up only while that still helps.
		isSpared := func(loss string) bool {
			return !slices.Contains(losses(q), loss) && loss != "files" && (loss != "history" || q.compactionHelps)
		}
		var problem string
		switch {
		case slices.ContainsFunc(losses(p), isSpared), q.logFileBytesMax > p.logFileBytesMax:
			problem = "less free space leads to fewer actions"
		case !f.EvictsOnDisk && (p.compactsHistory || p.compactionHelps || p.abortsBackups || p.repairs || p.logFileBytesMax > 0):
			problem = "a store acts like a cache"
		case p.compactsHistory && f.freeBytes+f.historyBytes-f.historyBytesMax <= f.reserveBytes/2:
			problem = "readers lose their history, and writes are still refused"
		case p.compactsHistory && f.freeBytes >= f.reserveBytes+historyMarginBytesMin:
			problem = "readers lose their history where a store would take writes"
		case p.repairs && (!f.isStuck || f.freeBytes+f.fileBytes+f.LogBytes < f.dataBytes):
			problem = "a repair does not help"
		case (p.compactsHistory || p.compactsLog) && !p.reclaimsGarbage:
			problem = "data is given up before garbage"
		}
		if problem != "" {
			t.Fatalf("%s:\n%+v\n%+v", problem, f, p)
		}
	}
}

func TestSenderNeedsSpaceForExactlyItsState(t *testing.T) {
	for freeMB, want := range map[int64]bool{256 + 1124: true, 256 + 1123: false} {
		f := fullCache(freeMB, 0)
		if got := decide(&f).snapshotFitsSender; got != want {
			t.Errorf("with %d MB free, a snapshot of 1124 MB fits: %t", freeMB, got)
		}
	}
}
