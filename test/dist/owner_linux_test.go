package dist

import (
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

// An incremental backup copies a file again if its ctime has changed.
func TestImageChangesTheOwnerOfRedisFilesOnlyOnce(t *testing.T) {
	if _, err := user.Lookup("redis"); err != nil || os.Getuid() != 0 {
		need.Missing(t, "only root can give files to the user redis, who must exist")
	}
	s := newShells(t)
	s.write("setpriv", "#!/bin/dash\n") // so no server starts
	const script = `mkdir appendonlydir logs
		touch dump.rdb other.db appendonlydir/manifest logs/manifest
		for start in 1 2; do
			dash "$0" --dir . --dbfilename other.db --appenddirname logs
			stat -c '%U %z' dump.rdb other.db appendonlydir/manifest logs/manifest >$start
			sleep 0.02
		done
		cut -d ' ' -f 1 1
		diff 1 2`
	cmd := exec.Command(s.dash, "-ec", script, filepath.Join(filepath.Dir(s.image), "redis-server"))
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + s.dir + ":/usr/bin:/bin"}
	if output, err := cmd.CombinedOutput(); err != nil || string(output) != strings.Repeat("redis\n", 4) {
		t.Errorf("%v:\n%s", err, output)
	}
}
