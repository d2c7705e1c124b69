package admin

import (
	"errors"
	"testing"
)

func TestSavePointDoesNotDisturbABackupJob(t *testing.T) {
	nd := &Node{Env: Env{Revision: func() uint64 { return 1 }}}
	finish := nd.OnSavePoint(true)
	if !nd.saves.report().saveRunning {
		t.Error("INFO does not show the save")
	}
	if !nd.saves.tryStart(false) {
		t.Fatal("BGSAVE is refused")
	}
	finish(nil)
	if s := nd.saves.report(); !s.lastSuccessAt.IsZero() || !s.saveRunning {
		t.Errorf("BGSAVE looks complete before it is: %+v", s)
	}
}

func TestSaveForTheAOFFailsNoDump(t *testing.T) {
	nd := &Node{Env: Env{Revision: func() uint64 { return 1 }}}
	nd.saves.init(1)
	errFull := errors.New("the disk is full")
	for i, step := range []struct {
		isDumpDue bool
		err       error
		isOK      bool
	}{{false, errFull, true}, {true, errFull, false}, {false, errFull, false}, {false, nil, true}} {
		nd.OnSavePoint(step.isDumpDue)(step.err)
		if got := nd.saves.report().lastSaveOK; got != step.isOK {
			t.Errorf("after save %d, lastSaveOK = %v", i, got)
		}
	}
}

// With keep-redis-files, a rewrite takes as long as a dump.
func TestRewriteRefusesNoSave(t *testing.T) {
	var saves saveTracker
	saves.init(1)
	if !saves.tryStart(true) || !saves.tryStart(false) {
		t.Fatal("BGSAVE is refused during BGREWRITEAOF")
	}
	saves.finishRewrite(errors.New("the disk is full"))
	if s := saves.report(); !s.saveRunning || s.rewriteRunning || !s.lastSaveOK || s.lastRewriteOK {
		t.Errorf("after the rewrite: %+v", s)
	}
	saves.finishSave(1, nil)
	if s := saves.report(); s.saveRunning || s.saveCount != 1 || s.rewriteCount != 1 {
		t.Errorf("after the save: %+v", s)
	}
}

func TestRewritesDuringAnExportShareOneMoreRun(t *testing.T) {
	var saves saveTracker
	saves.init(1)
	if !saves.tryStart(true) || saves.tryRepeatRewrite() || saves.tryStart(true) {
		t.Fatal("a second BGREWRITEAOF is accepted during the flush")
	}
	saves.acceptRewrites()
	for run := range 2 {
		for range 2 {
			if !saves.tryRepeatRewrite() {
				t.Fatalf("BGREWRITEAOF is refused during run %d", run)
			}
		}
		if !saves.finishRewrite(nil) || !saves.report().rewriteRunning {
			t.Fatalf("no rewrite follows run %d", run)
		}
	}
	if saves.finishRewrite(nil) || saves.report().rewriteRunning || saves.tryRepeatRewrite() {
		t.Error("the rewrite does not end")
	}
}
