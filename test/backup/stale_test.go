package backup

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

const staleMark = "possibly stale"

// The survivor has the last copy of the keys, and no quorum.
func TestStaleBackupOfSurvivor(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{
		"in memory":            {"--durability", "memory"},
		"on disk, stale reads": {"--read-consistency", "stale"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leader := start(t, "", args...)
			survivor := start(t, "", append([]string{"--join", leader.Addr}, args...)...)
			process.Await(t, "both nodes vote", func() bool { return strings.Count(survivor.ask("RAFT MEMBERS"), `"voter"`) == 2 })
			fill(leader)
			ordinary := filepath.Join(t.TempDir(), "ordinary")
			said := run(t, "backup", "--from", survivor.Addr, "--out", ordinary) + run(t, "check", ordinary)
			if strings.Contains(said, staleMark) {
				t.Errorf("of an ordinary backup, the tools say %q", said)
			}
			leader.Kill()
			process.Await(t, "the survivor waits", func() bool {
				info, _ := survivor.try("RAFT INFO") // it closes connections when it has lost its leader
				return strings.Contains(info, "finds no leader")
			})

			file := filepath.Join(t.TempDir(), "stale")
			refused(t, "with --stale", "backup", "--from", survivor.Addr, "--out", file)
			dir := filepath.Join(t.TempDir(), "new")
			target := start(t, "")
			for _, command := range [][]string{
				{"backup", "--from", survivor.Addr, "--stale", "--out", file},
				{"check", file},
				{"restore", "--from", file, "--dir", dir},
				{"restore", "--from", file, "--to", target.Addr, "--dry-run"},
				{"restore", "--from", file, "--to", target.Addr},
			} {
				said := run(t, command...)
				if !strings.Contains(said, staleMark) {
					t.Errorf("%s says %q", command, said)
				}
			}
			wantFilled(start(t, dir))
			target.want("DBSIZE", survivor.ask("READONLY", "DBSIZE"))
		})
	}
}
