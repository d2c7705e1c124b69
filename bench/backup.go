package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
)

// backupWrites uploads often, so that uploads compete with the writes that cause them.
func (b *bench) backupWrites() {
	b.pairHeader("With a backup", "Without")
	for _, w := range b.selected(sets, pipelinedSets) {
		b.pairRow(w.name, b.prepare(w, withBackup(b.tempDir()), 1), b.prepare(w, redoubt, 1))
	}
}

func withBackup(folder string) string {
	return redoubt + " --backup-interval 200ms --backup-url " + folder
}

func (b *bench) backupRestore() {
	const versions = 2
	folder, keys := b.tempDir(), b.scaled(250_000)
	node := b.startNode(withBackup(folder))
	c := b.dial(node.Addr())
	for range versions {
		c.fill(setString, keys)
	}
	revision := c.do("REVISION").Int
	await("the upload", func() bool { return c.info("backup_revision") >= revision && c.info("backup_last_base_time") > 0 })
	check(node.Stop(waitMax))

	restore := exec.Command(b.program, "restore", "--from", folder, "--dir", filepath.Join(b.tempDir(), "restored"))
	elapsed := timed(func() {
		if output, err := restore.CombinedOutput(); err != nil {
			check(fmt.Errorf("restore: %w\n%s", err, output))
		}
	})
	state := restore.ProcessState
	b.header("Restore", "Size of the backup", "Time", "CPU time", "Peak memory")
	b.row(number(float64(keys))+" strings, each written twice", megabytes(dirBytes(folder)), duration(elapsed),
		duration(state.UserTime()+state.SystemTime()), megabytes(int64(state.SysUsage().(*syscall.Rusage).Maxrss)<<10))
}
