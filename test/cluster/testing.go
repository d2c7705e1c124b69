package cluster

import "testing"

// MustRig is [NewRig] for nodes that are killed at the end of the test. If the test has failed, it
// shows the ends of their logs.
func MustRig(t testing.TB, binary string, args ...string) *Rig {
	t.Helper()
	r, err := NewRig(t.TempDir(), binary, args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			for _, n := range r.Running() {
				t.Logf("the log of %s ends with:\n%s", n.Name, n.Srv.Tail())
			}
		}
		r.Close()
	})
	return r
}

// MustForm is [MustRig] with a group of this many voters.
func MustForm(t testing.TB, binary string, size int, args ...string) *Rig {
	t.Helper()
	r := MustRig(t, binary, args...)
	if err := r.Form(size); err != nil {
		t.Fatal(err)
	}
	return r
}

// MustStart is [Node.Start], and fails the test on an error.
func (n *Node) MustStart(t testing.TB) {
	t.Helper()
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
}
