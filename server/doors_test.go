package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/talk"
)

// TestMemberWithoutPassword: a node that joins a protected cluster, and has no requirepass of its own, asks clients for the password that members show each other.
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
	talk.Until(t, "two voters", func() bool { return len(first.replica.Membership().Voters) == 2 })
	second.Close()
	second.open(t, "--masterauth", "secret")
	defer func() { second.Close() }()
	protected("after a restart without join")
}

// TestLeftoverOfReplication: a node alone does not ask for masterauth, which a file from a replica of Redis may hold.
func TestLeftoverOfReplication(t *testing.T) {
	startNode(t, "--masterauth", "secret").dial(t).Want("GET a", "(nil)")
}

// TestBadAddresses: an address or a name of a member that would spoil a line of a file or a reply is refused.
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
		if got := c.Say(line); !strings.HasPrefix(got, "(error) ERR") {
			t.Errorf("%s = %s, want an error", line, got)
		}
	}
	if got := c.Say("RAFT MEMBERS"); strings.Contains(got, "10.0.0.1") {
		t.Errorf("RAFT MEMBERS = %s", got)
	}
}
