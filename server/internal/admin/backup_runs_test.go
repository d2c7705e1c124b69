package admin

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// withBackups runs a test in simulated time, on a state whose backup has one and a half chunks. A
// writer that outlives the test fails it.
func withBackups(t *testing.T, test func(t *testing.T, nd *Node, start func(want error) uint64)) {
	synctest.Test(t, func(t *testing.T) {
		state, value := simulate.NewStandalone(t), make([]byte, backupChunkSize*3/2)
		rand.NewChaCha8([32]byte{}).Read(value)
		state.Do("SET", "k", string(value))
		nd := &Node{Env: Env{Machine: state.Machine, Stopped: t.Context().Done, PinHistory: func(bool) func() { return func() {} }}}
		defer nd.Stop()
		test(t, nd, func(want error) uint64 {
			t.Helper()
			id, _, err := backupHandlers{nd}.startBackup(0)
			if !errors.Is(err, want) {
				t.Fatalf("a backup starts with %v, want %v", err, want)
			}
			return id
		})
	})
}

func TestBackupLastsWhileItIsRead(t *testing.T) {
	withBackups(t, func(t *testing.T, nd *Node, start func(error) uint64) {
		for reads := range 4 {
			id := start(nil)
			for i := range reads {
				time.Sleep(backupIdleMax - 1)
				if chunk, err := nd.backups.read(id); err != nil || len(chunk)/(backupChunkSize/2) != 2-i {
					t.Fatalf("chunk %d has %d bytes, %v", i, len(chunk), err)
				}
			}
			if reads < 3 { // the third read has reached the end
				time.Sleep(backupIdleMax + 1)
			}
			if _, err := nd.backups.read(id); err != errNoBackup {
				t.Errorf("after %d reads, the backup has not ended: %v", reads, err)
			}
		}
	})
}

func TestBackupsAreLimited(t *testing.T) {
	withBackups(t, func(t *testing.T, nd *Node, start func(error) uint64) {
		var last uint64
		for range backupsMax {
			last = start(nil)
		}
		start(errTooManyBackups)
		if !nd.backups.drop(last) || nd.backups.drop(last) {
			t.Error("a backup cannot be stopped exactly once")
		}
		start(nil)
		nd.Stop()
		start(ErrShuttingDown)
	})
}
