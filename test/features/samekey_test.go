package features

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var seeds = flag.Uint64("seeds", 1, "how many seeds are tried")

const (
	bitmapBytes = 128 << 20 // the length of a bitmap at most; nearly all of it is a gap
	rssSlack    = 96 << 20  // how much larger than the plain node a process may be; less than any bitmap
)

// scenario writes a history. It returns the node that receives the probes, and the node on which
// they are observed.
type scenario func(t *testing.T, history []request) (written, observed *cluster.Node)

// TestKeysBehaveTheSame checks that a key behaves the same however it was created: by ordinary
// writes, by a slot move, by the copy of a replica group, or by writes that ran in the background.
//
// A seed chooses keys of all types, the commands that fill them, and further commands as probes.
// The test records what clients see of each probe: the reply, whether it breaks a WATCH, and which
// caches are invalidated. At the end it records contents, encoding, deadline and memory. All of
// that must equal the record of a plain node.
func TestKeysBehaveTheSame(t *testing.T) {
	t.Parallel()
	for i := range *seeds {
		seed := *seed + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := newScript(seed)
			want := observe(t, plain, s)
			for name, w := range map[string]scenario{"moved": moved, "replica": replica, "promoted": promoted, "background": background} {
				t.Run(name, func(t *testing.T) { compare(t, observe(t, w, s), want) })
			}
		})
	}
}

func plain(t *testing.T, history []request) (written, observed *cluster.Node) {
	n := startNode(t)
	dial(t, n).sendAll(history)
	return n, n
}

func background(t *testing.T, history []request) (written, observed *cluster.Node) {
	n := startNode(t, "--large-request-changes", "3")
	dial(t, n).sendAll(history)
	if info(t, n, "large_requests_beside_log") == "0" {
		t.Fatal("no request ran in the background")
	}
	return n, n
}

func replica(t *testing.T, history []request) (written, observed *cluster.Node) {
	source, target := startNode(t), startNode(t)
	c := dial(t, source)
	const ahead = 2000 // revisions of the source that the target does not have
	c.send(request{commands: slices.Repeat([][]string{{"INCR", barrierKey}}, ahead)})
	c.sendAll(history[:len(history)/2])
	do(t, target, "REPLICAOF", source.Host, strconv.Itoa(source.Port))
	c.sendAll(history[len(history)/2:])
	revision := strconv.FormatInt(c.do("REVISION").Int, 10)
	process.Await(t, "the replica has caught up", func() bool { return info(t, target, "slave_repl_offset") == revision })
	return source, target
}

func promoted(t *testing.T, history []request) (written, observed *cluster.Node) {
	_, n := replica(t, history)
	do(t, n, "REPLICAOF", "NO", "ONE")
	return n, n
}

func moved(t *testing.T, history []request) (written, observed *cluster.Node) {
	source, target := startNode(t, "--cluster-enabled", "yes"), startNode(t, "--cluster-enabled", "yes")
	do(t, source, "RAFT", "SHARD", "ADD", target.Addr())
	clients := []*client{dial(t, source), dial(t, target)}
	clients[0].sendAll(history[:len(history)/2])
	do(t, source, "RAFT", "SHARD", "MOVE", strconv.FormatInt(do(t, source, "CLUSTER", "KEYSLOT", tag).Int, 10), target.Addr())
	for _, r := range history[len(history)/2:] {
		process.Await(t, "a shard takes the request", func() bool {
			code, _, _ := strings.Cut(clients[0].send(r).Text, " ")
			redirected := slices.Contains([]string{"MOVED", "TRYAGAIN", "EXECABORT"}, code)
			if redirected {
				slices.Reverse(clients)
			}
			return !redirected
		})
	}
	process.Await(t, "the slot has moved", func() bool { _, err := target.Do("EXISTS", tag); return err == nil })
	return target, target
}

// observation is one thing that a client has seen.
type observation struct {
	what  string
	text  string
	bytes int64 // for sizes, which may differ by slack
	slack int64
}

// observe runs a script in one scenario, and returns what clients see.
func observe(t *testing.T, w scenario, s script) (seen []observation) {
	written, observed := w(t, s.history)
	writer, watcher, broadcast := dial(t, written), dial(t, observed), dial(t, observed)
	writer.do("CLIENT", "TRACKING", "ON")
	watcher.do("CLIENT", "TRACKING", "ON")
	broadcast.do("CLIENT", "TRACKING", "ON", "BCAST")
	for _, probe := range s.probes {
		note := func(what string, v any) {
			seen = append(seen, observation{what: what + probe.String(), text: fmt.Sprint(v)})
		}
		watcher.do("WATCH", probe.key)
		watcher.do("EXISTS", probe.key, probe.key+"'", barrierKey)
		note("reply to ", writer.send(probe))
		writer.do("EXISTS", barrierKey)
		writer.do("INCR", barrierKey)
		note("invalidations for the writer of ", writer.invalidations())
		note("invalidations for another client after ", watcher.invalidations())
		note("invalidations for BCAST after ", broadcast.invalidations())
		note("EXEC with WATCH after ", watcher.send(request{commands: [][]string{{"MULTI"}, {"EXISTS", barrierKey}, {"EXEC"}}}))
	}
	rss, err := strconv.ParseInt(info(t, observed, "used_memory_rss"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	seen = append(seen, observation{what: "used_memory_rss", bytes: rss, slack: rssSlack})
	for _, read := range s.reads {
		if r := watcher.send(read); read.commands[0][0] == "MEMORY" {
			// Leaves are split at different moments, and a collection of about one leaf may have an
			// inner node and a second leaf on one side only.
			const splitBytes = 1024 + 512
			seen = append(seen, observation{what: read.String(), bytes: r.Int, slack: splitBytes + r.Int/2})
		} else {
			seen = append(seen, observation{what: read.String(), text: r.String()})
		}
	}
	return seen
}

func compare(t *testing.T, got, want []observation) {
	const shownMax = 5
	shown := 0
	for i, w := range want {
		switch g := got[i]; {
		case g.text != w.text:
			t.Errorf("%s:\n got %.300s\nwant %.300s", w.what, g.text, w.text)
		case g.bytes > w.bytes+w.slack:
			t.Errorf("%s is %d, and %d on a plain node", w.what, g.bytes, w.bytes)
		default:
			continue
		}
		if shown++; shown == shownMax {
			return
		}
	}
}

func startNode(t *testing.T, args ...string) *cluster.Node {
	t.Helper()
	return cluster.MustForm(t, *binary, 1, append(args, "--ballast-size", "0")...).Nodes[0]
}

func do(t *testing.T, n *cluster.Node, args ...string) wire.Reply {
	t.Helper()
	r, err := n.Do(args...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// info returns a field of INFO.
func info(t *testing.T, n *cluster.Node, field string) string {
	t.Helper()
	_, rest, found := strings.Cut(do(t, n, "INFO", "everything").Text, "\n"+field+":")
	if !found {
		t.Fatalf("INFO has no %s", field)
	}
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// client speaks RESP3, and collects the invalidations that come between its replies.
type client struct {
	*talk.Client
	invalidated []string
}

func dial(t *testing.T, n *cluster.Node) *client {
	c := &client{Client: talk.Dial(t, n.Addr())}
	c.do("HELLO", "3")
	return c
}

// read returns the next reply or message.
func (c *client) read() wire.Reply {
	c.T.Helper()
	r, err := c.Read()
	if err != nil {
		c.T.Fatal(err)
	}
	if r.Kind == '>' {
		if r.Elems[1].Nil {
			c.invalidated = append(c.invalidated, "all keys")
		}
		for _, key := range r.Elems[1].Elems {
			c.invalidated = append(c.invalidated, key.Text)
		}
	}
	return r
}

// send returns the reply to the last command of a request.
func (c *client) send(r request) (last wire.Reply) {
	c.T.Helper()
	for _, args := range r.commands[:len(r.commands)-1] {
		c.Append(args...)
	}
	c.Send(r.commands[len(r.commands)-1]...)
	for range r.commands {
		for last = c.read(); last.Kind == '>'; {
			last = c.read()
		}
	}
	return last
}

func (c *client) sendAll(list []request) {
	c.T.Helper()
	for _, r := range list {
		c.send(r)
	}
}

// do sends a command that must not fail.
func (c *client) do(args ...string) wire.Reply {
	c.T.Helper()
	r := c.send(request{commands: [][]string{args}})
	if r.Err() != nil {
		c.T.Fatalf("%v: %v", args, r)
	}
	return r
}

// invalidations waits for the invalidation of barrierKey, and returns the keys invalidated since
// the last call, sorted.
func (c *client) invalidations() []string {
	c.T.Helper()
	for !slices.Contains(c.invalidated, barrierKey) {
		c.read()
	}
	keys := c.invalidated
	c.invalidated = nil
	slices.Sort(keys)
	return slices.Compact(keys)
}
