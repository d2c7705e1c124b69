package server

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/fromredis/redisfiles"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/process"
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

// compactingWriter lets the leader compact all history in the middle of an export.
type compactingWriter struct{ compact func() }

func (w compactingWriter) Write(b []byte) (int, error) {
	w.compact()
	return len(b), nil
}

func TestExportOfAFollowerOutlastsCompaction(t *testing.T) {
	t.Parallel()
	leader, follower := leaderFirst(openThree(t))
	c := leader.dial(t)
	c.Run(`EVAL "for i = 1, 5000 do redis.call('SET', i, redis.sha1hex(i)) end" 0`)
	follower.dial(t).Want("DBSIZE", "(integer) 5000")

	x := &rdbExport{stop: make(chan struct{}), trigger: redisfiles.ByShutdown, wasCompacted: true}
	if err := follower.exports.add(x); err != nil {
		t.Fatal(err)
	}
	defer follower.exports.remove(x)
	follower.exports.pin(x, 1)
	process.Await(t, "the leader knows of the pin", func() bool {
		rev, ok := leader.groupCompactionLimit(0)
		return ok && rev == 1
	})

	to := compactingWriter{sync.OnceFunc(func() {
		for range 20 { // the follower has time to apply these
			c.Want("SET k v", "OK")
			c.Run(fmt.Sprint("COMPACT ", leader.do(t, "REVISION").Int))
		}
	})}
	o := keyspace.ExportOptions{AuxFields: func(uint64) []string { return nil }}
	if err := x.writeKeys(follower.Server, to, o, func(uint64) {}); err != nil {
		t.Errorf("the second attempt of a stop: %v", err)
	}
}
