package clients

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/clients/internal/migrate"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
)

func migrateTo(address, keys string) string {
	return "MIGRATE " + strings.Replace(address, ":", " ", 1) + ` "" 1 60000 KEYS ` + keys
}

func TestMigrationsAreLimited(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	n.migrations.Running.Store(migrate.RunningMax)
	c.Contains(migrateTo(n.addr, "k"), "BUSY")
	n.migrations.Running.Add(-1)
	c.Want(migrateTo(n.addr, "k"), "NOKEY")
}

func TestPauseOfWritesStopsMigration(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.stepped(t)
	c.want("CLIENT PAUSE 600000 WRITE", "+OK")
	c.receive(migrateTo(n.addr, "k"))
	if !c.waits.Has(waits.Pause) {
		t.Error("MIGRATE runs")
	}
}

func TestFailedMigrationKeepsKeys(t *testing.T) {
	t.Parallel()
	n, target := startNode(t, "--write-timeout", "60000"), startNode(t, "--proto-max-bulk-len", "1mb")
	c := n.dial(t)
	c.Want("SET small v", "OK")
	// The target disconnects while this value is sent, since it does not fit into the sockets.
	if err := n.writer.Await(0, []byte("SET"), []byte("large"), randomBytes(8<<20)); err != nil {
		t.Fatal(err)
	}
	c.Contains(migrateTo(target.addr, "large"), "(error)")
	n.writer.Batcher.Close()
	c.Contains(migrateTo(target.addr, "small"), "TIMEOUT outcome unknown")
	c.Want("EXISTS small large", "(integer) 2")
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}
