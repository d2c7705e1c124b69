package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/talk"
)

// TestFewerDatabases: a start does not put keys out of reach.
func TestFewerDatabases(t *testing.T) {
	t.Parallel()
	n := newGroupNode(t)
	n.open(t, "--databases", "32")
	n.do(t, "SET k v")
	if got := n.do(t, "MOVE k 20").String(); got != "(integer) 1" {
		t.Fatalf("MOVE k 20 = %s", got)
	}
	n.Close()
	if err := n.openAs(t, sm.NewestSemantics, "--databases", "20"); err == nil || !strings.Contains(err.Error(), "handle more than 20 databases") {
		t.Fatalf("a start with fewer databases: %v", err)
	}
	n.open(t) // keeps the 32
	if got := n.do(t, "INFO keyspace").Text; !strings.Contains(got, "db20:keys=1,") {
		t.Errorf("after the refusal INFO keyspace = %q", got)
	}
	n.Close()
	n.open(t, "--databases", "21")
	n.Close()
}

// TestStartOverConfigSet: a start that undoes a CONFIG SET for the whole cluster says what it was.
func TestStartOverConfigSet(t *testing.T) {
	t.Parallel()
	var log talk.Log
	n := newGroupNode(t)
	n.log = &log
	n.open(t, "--history-max-age", "300s")
	n.do(t, "CONFIG SET history-max-age 700s")
	if strings.Contains(log.String(), "changed a directive") {
		t.Errorf("the first start warns:\n%s", log.String())
	}
	n.do(t, "SET k v")
	n.Close()
	n.open(t, "--history-max-age", "300s", "--databases", "32")
	n.Close()
	for _, changed := range []string{"directive=history-max-age was=700000 is=300000", "directive=databases was=16 is=32"} {
		if !strings.Contains(log.String(), changed) {
			t.Errorf("the log lacks %q:\n%s", changed, log.String())
		}
	}
}
