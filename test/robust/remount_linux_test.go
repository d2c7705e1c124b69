package robust

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// With "durability replicated", a killed process has lost nothing, but a new mount counts as a
// crash. A single node then continues, and logs a warning.
func TestNewMountCountsAsACrash(t *testing.T) {
	root := freezableDisk(t)
	root.Close() // an open file prevents the unmount
	dir := root.Name()
	runAndKill := func() (warned bool) {
		srv := start(t, dir, "--durability", "replicated", "--ballast-size", "0", "--free-space-reserve", "0")
		c := talk.Dial(t, srv.Addr)
		process.Await(t, "syncs are deferred", func() bool {
			return c.Run("SET k v") == "OK" && c.Field("persistence", "syncs_deferred") == 1
		})
		srv.Kill()
		return strings.Contains(srv.Tail(), "the last acknowledged writes may be missing")
	}
	runAndKill()
	if runAndKill() {
		t.Error("the node warns of lost writes after a kill")
	}
	process.Eventually(t, func() error { return unix.Unmount(dir, 0) })
	process.Eventually(t, func() error { // the kernel releases the old loop device in the background
		return exec.Command("mount", "-o", "loop", filepath.Join(filepath.Dir(dir), "image"), dir).Run()
	})
	if !runAndKill() {
		t.Error("the node does not warn of lost writes after a new mount")
	}
}
