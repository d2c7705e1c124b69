package cluster

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestStatusNamesWhatClientsWaitFor asks a node that pauses all commands, and that needs a
// password.
func TestStatusNamesWhatClientsWaitFor(t *testing.T) {
	t.Parallel()
	r := newRig(t, "--requirepass", "secret")
	n := r.add()
	r.must(n.Start())
	script, operator := talk.Dial(t, n.Addr()), talk.Dial(t, n.Addr())
	for _, c := range []*talk.Client{script, operator} {
		c.Send("AUTH", "secret")
		c.Expect("+ OK")
	}
	awaitStatus := func(want ...string) {
		r.must(process.UntilSlowly(r.Timeout, func() error {
			out, _ := exec.Command(r.Binary, "status", "--from", n.Addr(), "--pass", "secret").CombinedOutput()
			for _, text := range want {
				if !strings.Contains(string(out), text) {
					return fmt.Errorf("the status lacks %q:\n%s", text, out)
				}
			}
			return nil
		}))
	}
	script.Send("EVAL", "while true do end", "0")
	awaitStatus("ALARM SLOWREQUEST", "EVAL has been running")
	operator.Send("CLIENT", "PAUSE", "600000", "ALL")
	operator.Expect("+ OK")
	awaitStatus("ALARM PAUSED", "CLIENT UNPAUSE")
}
