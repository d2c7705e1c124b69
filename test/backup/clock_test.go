package backup

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// clockFile is the offset of a node's wall clock.
type clockFile string

func newClock(t *testing.T) clockFile { return clockFile(filepath.Join(t.TempDir(), "clock")) }

func (c clockFile) set(t *testing.T, offset time.Duration) {
	must(t, os.WriteFile(string(c), strconv.AppendInt(nil, offset.Milliseconds(), 10), 0o600))
}

func (c clockFile) start(t *testing.T, dir string, args ...string) *node {
	port := process.MustPort(t)
	command := "env REDOUBT_TEST_CLOCK=" + string(c) + " " + process.Command(program)
	s := process.MustStart(t, command, port, dir, args...)
	return &node{s, t, dir}
}

func (n *node) checkClock() {
	n.t.Helper()
	n.eventually("RAFT ALARM LIST", "[]")
	if second := int64(number(n.do("TIME").Elems[0].Text)); time.Since(time.Unix(second, 0)).Abs() > time.Minute {
		n.t.Errorf("the group's clock shows %s", time.Unix(second, 0))
	}
}

func TestClockThatIsBehind(t *testing.T) {
	t.Parallel()
	clock := newClock(t)
	clock.set(t, -time.Hour)
	n := clock.start(t, t.TempDir())
	n.ask("LEASE GRANT 60000 ID 7", "SET locked 1 LEASE 7")
	clock.set(t, 0)
	n.awaitAlarm("clock is 1h0m0s behind")
	synced, renewals := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-synced:
				renewals <- nil
				return
			default:
				if _, err := n.try("LEASE KEEPALIVE 7"); err != nil {
					renewals <- err
					return
				}
			}
		}
	}()
	n.want("RAFT SYNC-CLOCK", "OK")
	close(synced)
	must(t, <-renewals)
	n.checkClock()
	n.want("LEASE REVOKE 7", "(integer) 1")
}

func TestBootWithClockAhead(t *testing.T) {
	t.Parallel()
	clock, folder := newClock(t), t.TempDir()
	args := []string{"--backup-url", folder, "--backup-interval", "50ms"}
	n := clock.start(t, t.TempDir(), args...)
	n.awaitBackup()
	n.ask("SET a 1")
	first := n.awaitBackup()
	n.stop()

	// Without the downtime between them, the two boots are only seconds apart.
	clock.set(t, 9*24*time.Hour)
	for range 2 {
		n = clock.start(t, n.dir, append(args, "--backup-base-interval", "100ms")...)
		n.ask("INCR a")
		n.awaitBackup()
		base := n.backupInfo("last_base_time")
		n.awaitBackupInfo("last_base_time", func(v string) bool {
			n.ask("INCR writes") // a base follows an increment
			return v != "0" && v != base
		})
		n.stop()
		clock.set(t, 18*24*time.Hour)
	}
	restoreFrom(t, folder, "--to-revision", first).want("GET a", `"1"`)

	n = start(t, n.dir)
	n.awaitAlarm("ahead of this machine's")
	if _, err := n.try("RAFT SYNC-CLOCK"); err == nil || !strings.Contains(err.Error(), "cannot go back") {
		t.Errorf("RAFT SYNC-CLOCK: %v", err)
	}
	n.stop()
	run(t, "recover", "--dir", n.dir, "--reset-clock")
	n = start(t, n.dir, args...)
	n.checkClock()
	n.ask("SET short 1 PX 50")
	n.eventually("MGET a short", `["3" (nil)]`)
	n.awaitBackup()
}
