package clients

import (
	"strings"
	"testing"
)

// These tests fail if a declaration lacks a property that nothing else in it calls for.

func TestCommandsThatNeedALeader(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t)
	c := n.stepped(t)
	for names, want := range map[string]bool{"GET SET WATCH MULTI SUBSCRIBE PSUBSCRIBE SSUBSCRIBE": true, "PING INFO AUTH QUIT": false} {
		for name := range strings.FieldsSeq(names) {
			if got := c.mustMoveFor(n.commands.ByName[name]); got != want {
				t.Errorf("%s moves its client to another member: %t, want %t", name, got, want)
			}
		}
	}
}

func TestCommandsThatAForwarderAddsNeedNoPermission(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	c.want("ACL SETUSER app on nopass; AUTH app x; UNWATCH; MULTI", "+OK", "+OK", "-NOPERM", "-NOPERM")
	c.sharding.servesForwarded = true
	c.want("UNWATCH; MULTI; DISCARD", "+OK", "+OK", "-NOPERM")
}

func TestDryRunChecksDeclaredPermissions(t *testing.T) {
	t.Parallel()
	startNode(t).dial(t).Match(
		"LEASE GRANT 100000 ID 7", "7", "SET secret v LEASE 7", "OK",
		"ACL SETUSER app ~app* +@all -get -raft|disarm", "OK", "ACL SETUSER reader %R~* +@all -raft|alarm", "OK",
		"ACL DRYRUN app LEASE TTL 7", "OK",
		"ACL DRYRUN app LEASE TTL 7 KEYS", ".*'secret' key",
		"ACL DRYRUN reader LEASE TTL 7 KEYS", "OK",
		"ACL DRYRUN reader LEASE REVOKE 7", ".*'secret' key",
		"ACL DRYRUN app AT 1 STRLEN secret", ".*'secret' key",
		"ACL DRYRUN app TXN THEN GET app", ".*'get' command",
		"ACL DRYRUN app RAFT ALARM LIST", "OK",
		"ACL DRYRUN app RAFT ALARM DISARM", `.*'raft\|disarm' command`,
		"ACL DRYRUN reader RAFT DISARM", `.*'raft\|alarm' command`,
	)
}
