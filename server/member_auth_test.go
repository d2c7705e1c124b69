package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestMemberWithoutPassword: a node that joins a protected group without its own requirepass
// requires from clients the password that members use among themselves.
func TestMemberWithoutPassword(t *testing.T) {
	t.Parallel()
	first, second := newGroupNode(t), newGroupNode(t)
	first.open(t, "--requirepass", "secret", "--masterauth", "secret")
	defer func() { first.Close() }()
	second.open(t, "--masterauth", "secret", "--join", first.addr())
	if t.Failed() {
		t.FailNow()
	}
	protected := func(when string) {
		t.Helper()
		if r := second.do(t, "GET a"); !strings.HasPrefix(r.Text, "NOAUTH") {
			t.Errorf("%s: GET without a password = %s", when, r)
		}
		if r := second.do(t, "AUTH secret"); r.Text != "OK" {
			t.Errorf("%s: AUTH with the password of the cluster = %s", when, r)
		}
	}
	protected("after joining")
	process.Await(t, "two voters", func() bool { return len(first.replica.Membership().Voters) == 2 })
	second.Close()
	second.open(t, "--masterauth", "secret")
	defer func() { second.Close() }()
	protected("after a restart without join")
}

// TestLeftoverOfReplication: a single node does not require masterauth, which the configuration of
// a former Redis replica may contain.
func TestLeftoverOfReplication(t *testing.T) {
	t.Parallel()
	startNode(t, "--masterauth", "secret").dial(t).Want("GET a", "(nil)")
}

// TestBadAddresses: a member address or name that would break a line of a file or a reply is
// refused.
func TestBadAddresses(t *testing.T) {
	c := startNode(t).dial(t)
	for _, line := range []string{
		`RAFT ADD 7 "10.0.0.1\n:17000" 10.0.0.1:7000`,
		`RAFT ADD 7 10.0.0.1:17000 "10.0.0.1\r\nfoo:7000"`,
		`RAFT ADD 7 "10.0.0.1 :17000" 10.0.0.1:7000`,
		`RAFT ADD 7 "a,b:17000" 10.0.0.1:7000`,
		`RAFT ADD 7 10.0.0.1:17000 10.0.0.1:7000 "name\nmember"`,
		`RAFT HELLO 1 7 "10.0.0.1\nmember 3:17000" 10.0.0.1:7000`,
	} {
		if got := c.Run(line); !strings.HasPrefix(got, "(error) ERR") {
			t.Errorf("%s = %s, want an error", line, got)
		}
	}
	if got := c.Run("RAFT MEMBERS"); strings.Contains(got, "10.0.0.1") {
		t.Errorf("RAFT MEMBERS = %s", got)
	}
}
