package dist

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

// fakeServer prints its arguments. It notes in a file whether it has replaced the shell.
const fakeServer = `#!/bin/dash
printf '[%s]' server "$@" "$script" "$before"
[ $PPID != "$TEST_PID" ] || : >replaced
`

// shellRun is what a caller sees of a script.
type shellRun struct {
	output   string
	exitCode int
}

// shells runs scripts in a folder that has a fake redis-server.
type shells struct {
	t                *testing.T
	dir, dash, image string
}

func newShells(t *testing.T) shells {
	image, err := filepath.Abs("../../dist/container/sh")
	if err != nil {
		t.Fatal(err)
	}
	s := shells{t, t.TempDir(), need.Program(t, "dash"), image}
	s.write("redis-server", fakeServer)
	return s
}

func (s shells) write(name, text string) {
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o700); err != nil {
		s.t.Fatal(err)
	}
}

// forms returns the arguments that run a script with -c, and from a file.
func (s shells) forms(script string) [][]string {
	s.write("start", script)
	return [][]string{{"-c", script, "name", "an argument"}, {"-e", "-uc", "--", script}, {"start", "an argument"}, {"-e", "--", "./start"}}
}

func (s shells) runDash(args ...string) shellRun {
	cmd := exec.Command(s.dash, args...)
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + s.dir + ":/usr/bin:/bin", fmt.Sprint("TEST_PID=", os.Getpid()), "script=kept", "before=kept"}
	cmd.Env = append(cmd.Env, "POSIXLY_CORRECT=1") // it changes the patterns of sed
	output, _ := cmd.Output()                      // the exit code shows a failure
	return shellRun{string(output), cmd.ProcessState.ExitCode()}
}

func (s shells) run(args ...string) shellRun {
	return s.runDash(append([]string{s.image}, args...)...)
}

func TestImageShellRunsScriptsForDebianAsDashDoes(t *testing.T) {
	s := newShells(t)
	starts := []string{"", `UID=9; echo $UID "a\x41\nb" {c,d} $'e' $- "$@"; `, "case b in [^a]) echo c; esac\n", ". ./missing; ",
		"export `echo 1=2`; ", "(set -o pipefail) && set -o pipefail; echo '\\101'; ", "# set -o pipefail\necho '\\101'\n",
		"echo 'a; set -o pipefail \\101'; ", "if false; then\nset -o pipefail\nfi; echo '\\101'; ", "trap 'echo end' EXIT; ",
		"[ -n \"${BASH-}\" ] || exec echo again\nset -o pipefail\n", "cat <<END\nset -o pipefail\n\\101\nEND\n",
		"alias redis-server='redis-server --requirepass secret'\n", "false && ", "false || ", "echo \\\n", "! ", "A=/", "# ", "exit 3\n"}
	ends := []string{`redis-server "a; b" \` + "\n c\n", "redis-server a \\\n", "redis-server; echo after", "redis-server\necho after",
		"redis-server | cat", "redis-server && false", "redis-server & wait", "echo 'a; redis-server b'", "cat <<END\nredis-server b",
		"before=b redis-server", "for a in 1 2; do redis-server; done", "echo a # b; redis-server", "./missing/redis-server",
		"redis-server >&2"}
	for _, start := range starts {
		for _, end := range ends {
			for _, args := range s.forms(start + end)[1:3] {
				if got, want := s.run(args...), s.runDash(args...); got != want {
					t.Errorf("sh %q with %q gives %+v, and dash %+v", args, start+end, got, want)
				}
			}
		}
	}
}

func TestImageShellRunsScriptsForAlpine(t *testing.T) {
	s := newShells(t)
	for script, want := range map[string]string{
		`echo -e "a\nb"; UID=8; echo $UID`:                                   "a\nb\n8\n",
		`set -o pipefail; echo ${UID-unset}; sh -c 'echo ${BASH_ENV-unset}'`: "unset\nunset\n",
		`set -o pipefail; false | true || echo -e "failed\n" {a,b}`:          "failed\n {a,b}\n",
		"#!/bin/sh\n# with pipefail\nA=1\n  set -euo pipefail\necho $A":      "1\n",
	} {
		for _, args := range s.forms(script) {
			if got := s.run(args...); got != (shellRun{output: want}) {
				t.Errorf("sh %q with %q gives %+v", args, script, got)
			}
		}
	}
	if got := s.run("-eo", "pipefail", "-c", "false | true || echo failed"); got.output != "failed\n" {
		t.Errorf("sh -eo pipefail gives %+v", got)
	}
}

func TestServerReplacesTheImageShell(t *testing.T) {
	s := newShells(t)
	for _, script := range []string{"redis-server", `redis-server --requirepass "$WORD" --logfile a/redis-server` + "\n", "redis-server;",
		"echo -e a >conf && ./redis-server conf", "true &&\\\n  redis-server \\\n  --port 1 # comment", "set -o pipefail\nredis-server\n",
		"redis-server --version\nredis-server 'a;b'"} {
		s.run("-c", script)
		if err := os.Remove(filepath.Join(s.dir, "replaced")); err != nil {
			t.Errorf("the shell would keep the signal to stop from %q", script)
		}
	}
}

// The limit is on CPU time, so a busy machine does not matter.
func TestImageShellReadsALongScriptQuickly(t *testing.T) {
	s := newShells(t)
	lines := strings.Repeat("# pipefail\n: redis-server --port 1; : 'a line of the configuration'\n", 1000)
	for _, end := range []string{"redis-server", "exec redis-server", "redis-server 2>&1"} {
		got := s.runDash("-c", `ulimit -t 10; exec dash "$@"`, "limit", s.image, "-c", lines+end)
		if !strings.Contains(got.output, "server") {
			t.Errorf("a long script that ends with %s gives %+v", end, got)
		}
	}
}

func TestImageShellStartsNoServerWithoutItsPassword(t *testing.T) {
	s := newShells(t)
	for _, start := range []string{"", "set -o pipefail; ", "echo -e a; "} {
		for _, load := range []string{". ./missing", `eval "PASSWORD=("`, "export `echo 1=2`", `export "$(echo 1=2)"`} {
			for _, args := range s.forms(start + load + "; redis-server") {
				if got := s.run(args...); got.exitCode == 0 || strings.Contains(got.output, "server") {
					t.Errorf("sh %q continues after %s", args, start+load)
				}
			}
		}
	}
}
