package setup

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

var rewrite = flag.Bool("rewrite", false, "write dist/haproxy.cfg")

// TestHAProxyFileOfDist checks that dist/haproxy.cfg is what the template gives.
func TestHAProxyFileOfDist(t *testing.T) {
	const path = "../../dist/haproxy.cfg"
	want, err := haproxyConfig([]string{"10.0.0.1", "10.0.0.2", "10.0.0.3"})
	must(t, err)
	if *rewrite {
		must(t, os.WriteFile(path, want, publicMode))
	}
	got, err := os.ReadFile(path)
	must(t, err)
	if string(got) != string(want) {
		t.Error("dist/haproxy.cfg differs from templates/haproxy.cfg; edit the template, and run make docs")
	}
}

// The name with a label of 64 bytes stands for one that is gone: it fails without a name server.
func TestHAProxyAcceptsTheFile(t *testing.T) {
	haproxy := need.Program(t, "haproxy")
	for _, hosts := range [][]string{
		{"10.0.0.1"},
		{"10.0.0.1", "fd00::2", "localhost", "10.0.0.4", "10.0.0.5"},
		{"10.0.0.1", "10.0.0.2", strings.Repeat("x", 64) + ".invalid"},
	} {
		text, err := haproxyConfig(hosts)
		must(t, err)
		path := filepath.Join(t.TempDir(), haproxyFile)
		must(t, os.WriteFile(path, text, publicMode))
		if out, err := exec.Command(haproxy, "-c", "-n", "100", "-f", path).CombinedOutput(); err != nil {
			t.Errorf("%v: %v\n%s", hosts, err, out)
		}
	}
}

func TestNewVoterAsksForAReload(t *testing.T) {
	dir := t.TempDir()
	mustRun(t, Request{Dir: dir}, "a", "b", "c")
	var steps strings.Builder
	result := mustRun(t, Request{Dir: dir}, "d")
	result.PrintSteps(&steps, "redoubt", "group")
	for _, want := range []string{
		"sudo install -m 644 group/haproxy.cfg /etc/redoubt-haproxy.cfg && sudo systemctl reload redoubt-haproxy",
		"delete /etc/haproxy/redoubt.cfg", "systemctl enable --now redoubt-haproxy",
	} {
		if !strings.Contains(steps.String(), want) {
			t.Errorf("the steps lack %q:\n%s", want, &steps)
		}
	}
}
