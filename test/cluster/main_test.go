package cluster

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// program is the path of the server, built once for all tests of this package.
var program string

func TestMain(m *testing.M) { os.Exit(process.BuildAndRun(m, &program)) }

// rig is a Rig that fails its test. Tests that only wait for a state run in parallel, since their
// nodes are mostly idle. Tests that measure times do not.
type rig struct {
	*Rig
	t *testing.T
}

func newRig(t *testing.T, args ...string) *rig {
	t.Helper()
	r := &rig{MustRig(t, program, args...), t}
	if m := simulatedMachineOf(t); m != nil {
		r.simulated = m
		r.Dir = m.world.NewDir()
	}
	return r
}

// form returns a group with this many voters.
func form(t *testing.T, size int, args ...string) *rig {
	t.Helper()
	r := newRig(t, args...)
	r.must(r.Form(size))
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) add() *Node {
	r.t.Helper()
	n, err := r.Add()
	r.must(err)
	return n
}

func (r *rig) dial(n *Node) *talk.Client { return talk.Dial(r.t, n.Addr()) }

// expect runs a command and compares the reply, as redis-cli prints it.
func (r *rig) expect(n *Node, want string, args ...string) {
	r.t.Helper()
	reply, err := n.Do(args...)
	if err != nil && reply.Kind == 0 {
		r.t.Fatal(err)
	}
	if got := reply.String(); got != want {
		r.t.Errorf("%s: %v = %s, want %s", n.Name, args, got, want)
	}
}

// refused expects a command's reply to be an error with these words.
func (r *rig) refused(n *Node, words string, args ...string) {
	r.t.Helper()
	reply, _ := n.Do(args...)
	if got := reply.String(); reply.Kind != '-' || !strings.Contains(got, words) {
		r.t.Errorf("%s: %v = %s, want an error that says %q", n.Name, args, got, words)
	}
}

// role polls until the node itself reports the role.
func (r *rig) role(n *Node, want string) {
	r.t.Helper()
	r.must(process.Until(startMax, func() error {
		info, err := n.Info()
		if err == nil && info["role"] != want {
			err = fmt.Errorf("%s is a %s, want a %s", n.Name, info["role"], want)
		}
		return err
	}))
}
