package embed

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/server"
)

// TestReopen: a program can close a node and open its directory again, and the data is still there.
// Without a client port the node has another address for Raft each time.
func TestReopen(t *testing.T) {
	dir := t.TempDir()
	for run := 1; run <= 3; run++ {
		if got, want := increment(t, dir), fmt.Sprintf(":%d", run); got != want {
			t.Fatalf("INCR of run %d answers %q, want %q", run, got, want)
		}
	}
}

// increment opens the node, adds one to a key, and closes the node.
func increment(t *testing.T, dir string) string {
	t.Helper()
	socket := filepath.Join(dir, "socket")
	set, _, err := conf.Load([]string{"--dir", filepath.Join(dir, "data"), "--port", "0", "--unixsocket", socket}, nil)
	if err != nil {
		t.Fatal(err)
	}
	node, err := server.Open(server.Options{Conf: set, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := node.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	}()
	client, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	fmt.Fprint(client, "INCR runs\r\n")
	reply := bufio.NewScanner(client)
	reply.Scan()
	return reply.Text()
}
