package robust

import (
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestReadOnlyInside: for a read-only file the error says so, and does not report damage or another
// process' lock.
func TestReadOnlyInside(t *testing.T) {
	dir := smallDisk(t, "900m")
	srv := start(t, dir)
	talk.Dial(t, srv.Addr).Want("SET a 1", "OK")
	srv.Kill()
	for _, name := range []string{"raft", "data"} {
		path := filepath.Join(dir, name)
		if err := unix.Mount(path, path, "", unix.MS_BIND, ""); err != nil {
			t.Fatal(err)
		}
		if err := unix.Mount("", path, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
			t.Fatal(err)
		}
		if said := lastLine(refused(t, dir)); !strings.Contains(said, "check owner and permissions") || strings.Contains(said, "in use") ||
			strings.Contains(said, "damaged") {
			t.Errorf("%s: %s", name, said)
		}
		if err := unix.Unmount(path, 0); err != nil {
			t.Fatal(err)
		}
	}
	talk.Dial(t, start(t, dir).Addr).Want("GET a", `"1"`)
}
