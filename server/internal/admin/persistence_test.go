package admin

import "testing"

func TestSavePointDoesNotDisturbABackupJob(t *testing.T) {
	nd := &Node{Env: Env{Revision: func() uint64 { return 1 }}}
	finish := nd.OnSavePoint()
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
