package dist

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

func TestImageShellRunsScriptsForDebianAndAlpine(t *testing.T) {
	dash := need.Program(t, "dash")
	for script, want := range map[string]string{
		`UID=999; echo $UID redis-server`:                                    "999 redis-server\n",
		`echo "a\u0041" redis-server`:                                        "a\\u0041 redis-server\n",
		`echo "a\nb" {c,d} redis-server`:                                     "a\nb {c,d} redis-server\n",
		`export $(echo UID)=9; echo $UID redis-server`:                       "9 redis-server\n",
		`printf %s=9 UID | { . /dev/stdin; echo $UID redis-server; }`:        "9 redis-server\n",
		`echo -e a; EUID=9; UID=8; echo $UID $EUID`:                          "a\n8 9\n",
		`set -o pipefail; echo ${UID-unset}; sh -c 'echo ${BASH_ENV-unset}'`: "unset\nunset\n",
		`echo -e "a\nb"`: "a\nb\n",
		`set -o pipefail; false | true || echo failed`: "failed\n",
	} {
		file := filepath.Join(t.TempDir(), "start")
		if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][2]string{{"-ec", script}, {"-e", file}} {
			got, err := exec.Command(dash, "../../dist/container/sh", args[0], args[1]).CombinedOutput()
			if err != nil || string(got) != want {
				t.Errorf("sh %s with %s prints %q, %v", args[0], script, got, err)
			}
		}
	}
}

func TestImageShellStartsNoServerWithoutItsPassword(t *testing.T) {
	dash := need.Program(t, "dash")
	for _, load := range []string{". ./missing", "echo -e a && . ./missing", `eval "PASSWORD=("`,
		"(set -o pipefail) && set -o pipefail; . ./missing", "echo -e a; export `echo 1=2`", `export "$(echo 1=2)"`} {
		script, file := load+"; echo redis-server", filepath.Join(t.TempDir(), "start")
		if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][2]string{{"-c", script}, {"--", file}} {
			if err := exec.Command(dash, "../../dist/container/sh", args[0], args[1]).Run(); err == nil {
				t.Errorf("sh %s continues after %s", args[0], load)
			}
		}
	}
}
