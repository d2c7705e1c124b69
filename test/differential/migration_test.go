package differential

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestDifferentialMigration sends random commands only to the other server. The resulting data must
// arrive here in three ways: by replication, from its append-only file, and from that file
// rewritten as commands.
func TestDifferentialMigration(t *testing.T) {
	needRedis(t)
	p := newPair(t, *server, *pipeline)
	d, old := p.deck(t), p.endpoints[0]
	d.blocking = nil
	d.cards = slices.DeleteFunc(d.cards, func(c *command) bool {
		return c.notInMulti || c.comparison.awaitsExpiry() || c.comparison == listener
	})
	// a replica of Redis has other encodings too
	p.known = append(p.known, difference{covers: func(args []string, _, _ wire.Reply) bool { return named(args, "OBJECT") }})
	old.must(t, "CONFIG SET repl-diskless-sync-delay 0 auto-aof-rewrite-percentage 0 appendfsync no")
	if err := old.reset(setting{proto: 2}); err != nil {
		t.Fatal(err)
	}
	for e := range uint64(max(*commands/epochCommands, 3)) {
		old.play(t, d.script(cmp.Or(*seed, 1), e, epochCommands))
		if e == 0 {
			old.must(t, "CONFIG SET appendonly yes")
			p.endpoints[1].must(t, "REPLICAOF 127.0.0.1 "+strconv.Itoa(old.port))
		}
		p.caughtUp(t)
		p.sameData(t, "following, epoch "+strconv.FormatUint(e, 10))
	}
	for _, form := range []string{"the append-only file", "the rewritten file"} {
		p.startFromFiles(t)
		p.sameData(t, form)
		old.must(t, "CONFIG SET aof-use-rdb-preamble no")
		old.must(t, "BGREWRITEAOF")
	}
}

// TestDifferentialIdempotency: an entry that a producer has sent to the old server is a duplicate
// here.
func TestDifferentialIdempotency(t *testing.T) {
	if peerOf(t, startReal(t)) != redis8 {
		t.Skip("only Redis 8.6 and later have IDMP: see -against")
	}
	p := newPair(t, *server, *pipeline)
	old := p.endpoints[0]
	old.must(t, "CONFIG SET repl-diskless-sync-delay 0")
	ids := map[string]string{}
	send := func(producer string) {
		for _, line := range []string{"XADD s IDMP P 1 * a 1", "XADD s IDMP P 1 * a 2", "XADD s IDMPAUTO P * a 1 b 2",
			"XADD s IDMPAUTO P * b 2 a 1", "XADD s IDMPAUTO P * a 2 b 1"} {
			line = strings.Replace(line, " P ", " "+producer+" ", 1)
			ids[line] = old.must(t, line).Text
		}
	}
	again := func(how string) {
		for line, want := range ids {
			if got := p.endpoints[1].must(t, line).Text; got != want {
				t.Errorf("%s: %s = %s, want %s", how, line, got, want)
			}
		}
	}
	old.must(t, "XGROUP CREATE s g 0 MKSTREAM")
	old.must(t, "XCFGSET s IDMP-DURATION 5000")
	send("early")
	old.must(t, "CONFIG SET appendonly yes")
	p.endpoints[1].must(t, "REPLICAOF 127.0.0.1 "+strconv.Itoa(old.port))
	p.caughtUp(t)
	send("late")
	p.caughtUp(t)
	p.endpoints[1].must(t, "REPLICAOF NO ONE")
	again("following")
	for _, form := range []string{"the append-only file", "the rewritten file"} {
		p.startFromFiles(t)
		again(form)
		old.must(t, "CONFIG SET aof-use-rdb-preamble no")
		old.must(t, "BGREWRITEAOF")
	}
}

func (s *endpoint) must(t *testing.T, line string) wire.Reply {
	t.Helper()
	s.control.Deadline(time.Now().Add(replyMax))
	r, err := s.control.Do(strings.Fields(line)...)
	if err != nil {
		t.Fatalf("%s: %s: %v", s.name, line, err)
	}
	return r
}

// info returns a field of INFO.
func (s *endpoint) info(t *testing.T, field string) string {
	t.Helper()
	_, rest, _ := strings.Cut(s.must(t, "INFO").Text, "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// play sends a script, whatever the replies are.
func (s *endpoint) play(t *testing.T, script []step) {
	t.Helper()
	for _, c := range slices.Concat(script...) {
		if named(c.args, "BITFIELD") && slices.ContainsFunc(c.args, func(a string) bool { return strings.EqualFold(a, "FAIL") }) {
			continue // if all its writes fail, Redis still creates or extends the key, but does not propagate that
		}
		if _, err := s.do(c.args); err != nil {
			t.Fatalf("%s: %v", line(c.args), err)
		}
	}
}

func (p *pair) caughtUp(t *testing.T) {
	t.Helper()
	process.Await(t, "following", func() bool {
		here := p.endpoints[1]
		if fault := here.info(t, "master_link_error"); fault != "" {
			t.Fatal(fault)
		}
		// Until the process that sent the copy has exited, FLUSHALL kills it and closes the link.
		if !strings.Contains(p.endpoints[0].info(t, "slave0"), "state=online") {
			return false
		}
		return here.info(t, "master_link_status") == "up" && here.info(t, "slave_repl_offset") == p.endpoints[0].info(t,
			"master_repl_offset")
	})
}

// startFromFiles replaces our server by one that begins with the other's append-only file.
func (p *pair) startFromFiles(t *testing.T) {
	t.Helper()
	old, here := p.endpoints[0], p.endpoints[1]
	process.Await(t, "the rewrite", func() bool {
		return old.info(t, "aof_rewrite_scheduled") == "0" && old.info(t, "aof_rewrite_in_progress") == "0"
	})
	here.srv.Kill()
	here.dir, here.command = t.TempDir(), here.command+" --appendonly yes"
	err := os.Symlink(filepath.Join(old.dir, "appendonlydir"), filepath.Join(here.dir, "appendonlydir"))
	if err == nil {
		here.port, err = process.FreePort()
	}
	if err == nil {
		err = here.start()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (p *pair) sameData(t *testing.T, how string) {
	t.Helper()
	if f, err := p.compareState(); f != nil || err != nil {
		t.Fatalf("%s: %+v %v", how, f, err)
	}
}
