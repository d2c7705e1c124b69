package console

import (
	"flag"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

// inOwnNetwork runs the test again in a new network namespace, which needs no root. The test goes
// on only where isInside is true, with the command line of the server.
//
// Chromium aborts its requests whenever an address of the machine changes, and other suites add and
// remove interfaces.
func inOwnNetwork(t *testing.T) (command string, isInside bool) {
	const commandVariable = "CONSOLE_TEST_COMMAND"
	if command = os.Getenv(commandVariable); command != "" {
		shell(t, "ip link set lo up")
		return command, true
	}
	if runtime.GOOS != "linux" {
		return build(t), true
	}
	mustFindBrowser(t)
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	args := append([]string{"--map-root-user", "--net"}, os.Args...)
	child := exec.Command(need.Program(t, "unshare"), append(args, "-test.run=^"+t.Name()+"$/"+subtests, "-test.testlogfile=")...)
	child.Env = append(os.Environ(), commandVariable+"="+build(t), "PATH="+os.Getenv("PATH")+":/usr/sbin")
	output, err := child.CombinedOutput()
	if t.Logf("%s", output); err != nil {
		t.Fatal(err)
	}
	return "", false
}

func shell(t *testing.T, script string) {
	t.Helper()
	if output, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
}
