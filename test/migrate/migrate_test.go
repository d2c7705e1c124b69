package migrate

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	kills   = flag.Int("kills", 4, "how often either side is killed, by turns")
	nodes   = flag.Int("nodes", 1, "of the group that follows")
	clients = flag.Int("clients", 10, "that write meanwhile")
	between = flag.Int64("between", 300, "rounds that are acknowledged between two kills")
	seed    = flag.Uint64("seed", seeding.Or(0), "of the random choices; 0 takes one from the clock")
)

const waitMax = 2 * time.Minute

// redisServer is a redis-server that comes back after a kill. Its log of commands has what it
// acknowledged: only a power loss could take that away. (With an fsync every second it would answer
// before it writes while such an fsync takes long.)
const redisServer = "redis-server --port {port} --dir {dir} --appendonly yes --appendfsync no --save '' --repl-diskless-sync-delay 0"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestMigration checks what REPLICAOF promises: nothing that was acknowledged before the switch is
// missing after it, and nothing counts twice.
func TestMigration(t *testing.T) {
	need.Program(t, "redis-server")
	if *seed == 0 {
		*seed = uint64(time.Now().UnixNano())
	}
	t.Logf("seed %d", *seed)
	rng := rand.New(rand.NewPCG(*seed, 1))
	dir := t.TempDir()
	port := process.MustPort(t)
	source, err := process.Start(redisServer, port, dir, waitMax)
	must(t, err)
	defer func() { source.Kill() }()
	rig := newRig(t)
	must(t, rig.Form(*nodes))

	all := startWriters(*clients, source.Addr)
	_, err = rig.Nodes[0].Do("REPLICAOF", "127.0.0.1", strconv.Itoa(port))
	must(t, err)
	for i := range *kills {
		must(t, caughtUp(rig, all, source.Addr, false))
		written := all.total.Load()
		must(t, process.Until(waitMax, func() error {
			must(t, all.err())
			if all.total.Load() < written+*between {
				return fmt.Errorf("%d rounds were acknowledged after %d", all.total.Load(), written)
			}
			return nil
		}))
		if i%2 == 0 && i < *kills-2 { // at the end only the group, as a new copy would hide what was wrong with it
			source.Kill()
			source, err = process.Start(redisServer, port, dir, waitMax)
			must(t, err)
			continue
		}
		n, err := rig.Leader()
		must(t, err)
		if rng.IntN(3) == 0 {
			n = rig.Nodes[rng.IntN(len(rig.Nodes))]
		}
		n.Kill()
		must(t, n.Start())
	}
	must(t, all.stopAndWait())
	must(t, caughtUp(rig, all, source.Addr, true))
	_, err = rig.Nodes[0].Do("REPLICAOF", "NO", "ONE")
	must(t, err)
	source.Kill()

	c := wire.MustDial(t, rig.Nodes[len(rig.Nodes)-1].Addr())
	defer c.Close()
	c.Deadline(time.Now().Add(waitMax))
	for _, w := range all.list {
		if err := w.check(c); err != nil {
			t.Errorf("%d rounds of writer %s were acknowledged: %v", w.acked, w.id, err)
		}
	}
	if _, err := c.Do("INCR", "c:0"); err != nil {
		t.Errorf("the group takes no writes: %v", err)
	}
	t.Logf("%d kills, %d rounds acknowledged, none lost", *kills, all.total.Load())
}

// caughtUp waits until the group has a whole copy, and at the end all that the source has.
func caughtUp(rig *cluster.Rig, all *writers, source string, wholly bool) error {
	return process.Until(waitMax, func() error {
		if err := linked(rig.Nodes[0].Addr(), source, wholly); err != nil {
			return fmt.Errorf("%w; %d rounds", err, all.total.Load())
		}
		return nil
	})
}

func info(address string) (map[string]string, error) {
	c, err := wire.Dial(address, replyMax)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	c.Deadline(time.Now().Add(replyMax))
	r, err := c.Do("INFO", "replication")
	fields := map[string]string{}
	for line := range strings.Lines(r.Text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields, err
}
