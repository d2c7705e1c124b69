package inmemory

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

func TestSurvivorWarnsOfRecoverAndExportsItsKeys(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		w.Advance(time.Second)
		c.nodes[1].Kill()
		c.nodes[2].Kill()
		w.Advance(5 * time.Second)
		advice := c.nodes[0].Must("RAFT", "INFO").Fields()["advice"]
		_, voters, _ := strings.Cut(advice, "Start ")
		voters, _, _ = strings.Cut(voters, ",")
		if !strings.Contains(voters, " or ") || !strings.Contains(advice, "deletes ALL its keys") {
			w.T.Errorf("the advice is %q", advice)
		}
		if !strings.Contains(strings.Join(w.Log(), "\n"), "deletes ALL its keys") {
			w.T.Error("the log lacks the advice")
		}

		conn, err := w.Dial(c.nodes[0].Address())
		if err != nil {
			w.T.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		_, _ = conn.Write(wire.AppendCommand(wire.AppendCommand(nil, "REPLCONF", "rdb-only", "1"), "SYNC"))
		var received strings.Builder
		for in := bufio.NewReader(conn); !strings.Contains(received.String(), marker); {
			if _, err := io.CopyN(&received, in, 1); err != nil {
				w.T.Fatalf("SYNC got %q, and then %v", received.String(), err)
			}
		}
	})
}
