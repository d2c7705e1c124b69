package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/fromredis/redisfiles"
)

func TestSavePointTakesNoSlotOfAClient(t *testing.T) {
	var exports runningExports
	for i := range exportsMax + 1 {
		automatic, requested := exports.add(&rdbExport{trigger: redisfiles.BySavePoint}), exports.add(&rdbExport{})
		if automatic != nil || (requested != nil) != (i == exportsMax) {
			t.Errorf("after %d exports of each kind, a save point gets %v and a client %v", i, automatic, requested)
		}
	}
}

func TestCloseWaitsWhileTheLastSaveMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var srv Server
		began := time.Now()
		for i := range time.Duration(60) {
			time.AfterFunc((i+1)*time.Second, func() { srv.exports.writtenBytes.Add(1) })
		}
		err := srv.awaitClose(nil)
		if took := time.Since(began).Round(time.Second); err != ErrUnflushed || took != time.Minute+closeTimeout {
			t.Errorf("Close returns %v after %s", err, took)
		}
	})
}
