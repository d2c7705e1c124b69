package differential

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var orderSteps = flag.Int("steps", 250, "of TestGroupKeepsOrder, for each read-consistency")

// TestGroupKeepsOrder compares three members that have "client-scope group" with one redis-server,
// while each member applies the log at another time.
func TestGroupKeepsOrder(t *testing.T) {
	need.Program(t, "redis-server")
	redis := []string{process.MustStart(t, "redis-server --port {port} --dir {dir} --save ''", process.MustPort(t), t.TempDir()).Addr}
	rig := cluster.MustRig(t, process.MustBuild(t), "--client-scope", "group", "--durability", "replicated", "--read-consistency", "lease",
		"--heartbeat-interval", "200", "--election-timeout", "2000")
	proxies, err := rig.FormDelayed(3, func(*cluster.Node) {})
	var members []string
	for i, proxy := range proxies {
		t.Cleanup(proxy.Close)
		proxy.SetRoundTrip(time.Duration(2+4*i) * time.Millisecond)
		members = append(members, rig.Nodes[i].Addr())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Run("script", func(t *testing.T) { compareScript(t, redis, members, strings.Split(groupScript, "\n")) })
	for i, consistency := range []string{"lease", "linearizable"} {
		wire.MustDial(t, members[0]).MustDo(t, "CONFIG", "SET", "read-consistency", consistency)
		t.Run(consistency, func(t *testing.T) {
			steps := randomOrderSteps(rand.New(rand.NewPCG(cmp.Or(*seed, 1), uint64(i))), *orderSteps)
			want := runOrderSteps(t, redis, steps)
			startWriters(t, members, "INCR", "busy")
			for n, got := range runOrderSteps(t, members, steps) {
				if !slices.Equal(got, want[n]) {
					at := 0
					for at < min(len(got), len(want[n])) && got[at] == want[n][at] {
						at++
					}
					excerpt := func(items []string) []string { return items[at:min(at+4, len(items))] }
					t.Errorf("connection %d, from item %d on:\n got %q\nwant %q", n, at, excerpt(got), excerpt(want[n]))
				}
			}
		})
	}
	for name, addrs := range map[string][]string{"redis": redis, "group": members} {
		t.Run("counts of "+name, func(t *testing.T) { checkCountsWithConcurrentPublishers(t, addrs) })
		t.Run("pause of "+name, func(t *testing.T) { checkPauseWithConcurrentWriters(t, addrs) })
	}
}

// orderRole is what a connection does. Each role has a connection at each member.
type orderRole struct {
	setUp    string
	commands []string // % stands for one of three letters, and $ for the number of the step
}

var (
	subscriptionChanges = []string{
		"SUBSCRIBE %", "UNSUBSCRIBE %", "PSUBSCRIBE [%]", "PUNSUBSCRIBE [%]", "SSUBSCRIBE %", "SUNSUBSCRIBE %",
		"SUBSCRIBE __keyspace@0__:%", "UNSUBSCRIBE a; SUBSCRIBE %; UNSUBSCRIBE b", "PING", "NOSUCH",
	}
	orderReads = []string{
		"GET %", "GET other", "EVAL_RO return(redis.call('GET','%')) 1 %", "MULTI; GET other; EXEC", "WATCH other; UNWATCH",
	}
	orderCause = orderRole{"PING", []string{
		"PUBLISH % $", "PUBLISH a $", "SPUBLISH % $", "SET % $", "SET % $", "MULTI; PUBLISH % $; SET % $; PUBLISH % $; EXEC",
		"EVAL return(redis.call('PUBLISH','%',ARGV[1])) 0 $", "PUBSUB NUMSUB a b c", "PUBSUB NUMPAT",
		"EVAL return{redis.call('PUBSUB','NUMSUB','%'),redis.call('PUBSUB','NUMPAT'),redis.call('PUBSUB','CHANNELS','%')} 0",
		"EVAL_RO return{redis.call('PUBSUB','SHARDNUMSUB','%'),redis.call('PUBSUB','SHARDCHANNELS','%')} 0",
	}}
	orderAdmin = orderRole{"PING", []string{"ACL SETUSER app +get", "ACL SETUSER app -get"}}
	orderUser  = orderRole{"AUTH app secret", []string{"GET %"}}

	// The last four receive the effects of orderCause.
	orderRoles = []orderRole{
		orderAdmin, orderUser, orderCause,
		{"SUBSCRIBE a", append([]string{"RESET"}, subscriptionChanges...)},
		{"HELLO 3; SUBSCRIBE a", slices.Concat(subscriptionChanges, orderReads,
			[]string{"ECHO $", "CLIENT GETNAME", "SET own $", "MULTI; SUBSCRIBE %; GET other; EXEC"})},
		{"HELLO 3; CLIENT TRACKING ON", append([]string{"MGET a b c"}, orderReads...)},
		{"HELLO 3; SUBSCRIBE a; PSUBSCRIBE b*; SSUBSCRIBE c", append([]string{"PING"}, orderReads...)}, // never gets keyspace events
	}
)

const (
	adminRole, userRole, causeRole, firstReceiverRole, trackingRole = 0, 1, 2, 3, 5
	connsPerRole                                                    = 3
)

type orderStep struct {
	conn     int
	pipeline string
}

// randomOrderSteps returns pairs of a cause, and a command that must notice it.
func randomOrderSteps(r *rand.Rand, count int) (steps []orderStep) {
	for n := range len(orderRoles) * connsPerRole {
		steps = append(steps, orderStep{n, orderRoles[n/connsPerRole].setUp})
	}
	add := func(role int) {
		list := orderRoles[role].commands
		line := strings.NewReplacer("%", string(rune('a'+r.IntN(3))), "$", fmt.Sprint(len(steps))).Replace(list[r.IntN(len(list))])
		steps = append(steps, orderStep{role*connsPerRole + r.IntN(connsPerRole), line})
	}
	for range count / 2 {
		switch r.IntN(8) {
		case 0:
			add(adminRole)
			add(userRole)
		case 1: // few random writes find their key in a cache
			add(trackingRole)
			read := steps[len(steps)-1]
			steps = append(steps, orderStep{read.conn, "GET a"}, orderStep{causeRole*connsPerRole + r.IntN(connsPerRole), "SET a 0"}, read)
		default:
			add(causeRole)
			add(firstReceiverRole + r.IntN(len(orderRoles)-firstReceiverRole))
		}
	}
	for n := firstReceiverRole * connsPerRole; n < len(orderRoles)*connsPerRole; n++ {
		steps = append(steps, orderStep{n, "GET other"}) // collects the last pushes
	}
	return steps
}

// runOrderSteps returns all that each connection has received. A step is sent as soon as the
// previous one has its replies.
func runOrderSteps(t *testing.T, addrs []string, steps []orderStep) [][]string {
	admin := wire.MustDial(t, addrs[0])
	for _, line := range []string{"DEL a b c", "CONFIG SET notify-keyspace-events K$", "ACL SETUSER app reset on >secret ~* +get"} {
		admin.MustDo(t, strings.Fields(line)...)
	}
	conns := make([]*wire.Conn, len(orderRoles)*connsPerRole)
	for n := range conns {
		conns[n] = wire.MustDial(t, addrs[n%len(addrs)])
	}
	received := make([][]string, len(conns))
	for i, step := range steps {
		c, commands := conns[step.conn], strings.Split(step.pipeline, "; ")
		c.Deadline(time.Now().Add(time.Minute))
		for _, command := range commands {
			c.Append(strings.Fields(command)...)
		}
		must(t, c.Flush())
		for len(commands) > 0 {
			r, err := c.Read()
			must(t, err)
			text := r.String()
			switch kind := pushKind(r); {
			case kind == "invalidate": // one push may have the keys of several writes
				received[step.conn] = append(received[step.conn], r.Elems[1].Texts()...)
				continue
			case strings.HasSuffix(kind, "message"):
				received[step.conn] = append(received[step.conn], text)
				continue
			case step.conn/connsPerRole == trackingRole && len(commands) > 1 && r.Err() == nil && strings.HasSuffix(step.pipeline, "EXEC"):
				commands = commands[1:] // invalidations precede the reply to EXEC, but not always those before it
				continue
			case r.Err() != nil:
				text = strings.Fields(r.Text)[0]
			case r.Kind == '%':
				text = "a map"
			}
			received[step.conn] = append(received[step.conn], fmt.Sprintf("step %d, %s: %s", i, commands[0], text))
			commands = commands[1:]
		}
	}
	for _, c := range conns {
		c.Close()
	}
	return received
}

// pushKind returns the first word of a push, in either protocol.
func pushKind(r wire.Reply) string {
	if len(r.Elems) == 0 {
		return ""
	}
	return r.Elems[0].Text
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// repeatAt calls do with a connection to each address, until stop is called or the test ends.
func repeatAt(t *testing.T, addrs []string, do func(*wire.Conn) error) (stop func()) {
	var stopped atomic.Bool
	var group sync.WaitGroup
	for _, addr := range addrs {
		c := wire.MustDial(t, addr)
		group.Go(func() {
			for !stopped.Load() {
				c.Deadline(time.Now().Add(time.Minute))
				if err := do(c); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	stop = func() {
		stopped.Store(true)
		group.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func startWriters(t *testing.T, addrs []string, command ...string) {
	repeatAt(t, addrs, func(c *wire.Conn) error {
		_, err := c.Do(command...)
		return err
	})
}

// checkCountsWithConcurrentPublishers changes subscriptions while others publish. The order is
// unknown, but each message must arrive as often as PUBLISH has said, and only while subscribed.
func checkCountsWithConcurrentPublishers(t *testing.T, addrs []string) {
	var mu sync.Mutex
	missing := map[string]int64{} // by message
	add := func(message string, n int64) {
		mu.Lock()
		defer mu.Unlock()
		if missing[message] += n; missing[message] == 0 {
			delete(missing, message)
		}
	}
	var serial, counted, rounds atomic.Int64
	stopPublishers := repeatAt(t, slices.Concat(addrs, addrs), func(c *wire.Conn) error {
		message := fmt.Sprint(serial.Add(1))
		r, err := c.Do("PUBLISH", "contended", message)
		add(message, r.Int)
		counted.Add(r.Int)
		return err
	})
	stopSubscribers := repeatAt(t, addrs, func(c *wire.Conn) error {
		if r, err := c.Do("SUBSCRIBE", "contended"); err != nil || pushKind(r) != "subscribe" {
			return fmt.Errorf("SUBSCRIBE: %s, %v", r, err)
		}
		r, err := c.Do([]string{"UNSUBSCRIBE", "RESET"}[rounds.Add(1)%2])
		for ; err == nil && pushKind(r) == "message"; r, err = c.Read() {
			add(r.Elems[2].Text, -1)
		}
		return err
	})
	process.Await(t, "messages to changing subscribers", func() bool { return t.Failed() || rounds.Load() > 50 && counted.Load() > 50 })
	stopSubscribers()
	stopPublishers()
	if len(missing) > 0 {
		t.Errorf("%d of %d messages did not arrive as often as PUBLISH has said", len(missing), serial.Load())
	}
}

// checkPauseWithConcurrentWriters checks that no write takes effect after CLIENT PAUSE.
func checkPauseWithConcurrentWriters(t *testing.T, addrs []string) {
	startWriters(t, slices.Concat(addrs, addrs), "INCR", "busy")
	for i := range 6 {
		c := wire.MustDial(t, addrs[i%len(addrs)])
		before := c.MustDo(t, "GET", "busy").Text
		process.Await(t, "the writers", func() bool { return c.MustDo(t, "GET", "busy").Text != before })
		c.MustDo(t, "CLIENT", "PAUSE", "60000", "WRITE")
		first := c.MustDo(t, "GET", "busy").Text
		for _, addr := range slices.Concat(addrs, addrs) {
			if later := wire.MustDial(t, addr).MustDo(t, "GET", "busy").Text; later != first {
				t.Errorf("a counter has gone from %s to %s during a pause", first, later)
				break
			}
		}
		c.MustDo(t, "CLIENT", "UNPAUSE")
	}
}
