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
