package cluster

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// What a real Sentinel has and sentinel-port lacks. docs/connecting.md describes it.
var (
	absentCommands = regexp.MustCompile(`^(publish|shutdown|client\|(kill|pause|unpause|reply|unblock)|` +
		`acl\|(load|save|setuser|deluser|list|users|getuser|log|cat|dryrun|genpass)|` +
		`sentinel\|(monitor|remove|set|reset|failover|flushconfig|simulate-failure|debug))$`)
	absentFields = regexp.MustCompile(
		`git_|build_id|gcc_|_api|clock|^os|hz|executable|config_file|supervised|thread|children|` + // the process
			`expir|evict|keyspace|defrag|fork|sync_|_repl_|migrate|dump_|tracking|cluster|shard|timeout_table|unexpected|` + // data
			`buf|instantaneous|(reads|writes)_processed|^(fd|rbs|rbp|obl|oll|events|redir)$|-mem$`) // buffers and sockets
	absentEvents = regexp.MustCompile(`failover|-leader|selected-|promoted-|reconf|config|convert-|role-change|tilt|^-odown`)
)

const sentinelDialogue = `PING; PING a; PING a b; ROLE; AUTH x; AUTH nobody x; AUTH default x; ACL WHOAMI; HELLO; HELLO 4
	CLIENT ID; CLIENT GETNAME; CLIENT SETNAME n; CLIENT GETNAME; CLIENT NO-EVICT ON; CLIENT NO-EVICT x; CLIENT LIST x
	CLIENT LIST TYPE master; CLIENT TRACKINGINFO; CLIENT GETREDIR; CLIENT CACHING YES; CLIENT TRACKING x; CLIENT TRACKING ON OPTIN
	CLIENT TRACKINGINFO; CLIENT CACHING YES; CLIENT CACHING NO; CLIENT TRACKING OFF; CLIENT TRACKING ON PREFIX a BCAST; CLIENT TRACKINGINFO
	COMMAND COUNT; COMMAND INFO get; COMMAND DOCS get; COMMAND INFO sentinel|master; COMMAND GETKEYS ping a; COMMAND GETKEYSANDFLAGS get a
	SENTINEL MYID; SENTINEL MASTERS; SENTINEL MASTER mymaster; SENTINEL MASTER x; SENTINEL MASTER; SENTINEL REPLICAS mymaster
	SENTINEL SLAVES mymaster; SENTINEL SENTINELS mymaster; SENTINEL GET-MASTER-ADDR-BY-NAME mymaster; SENTINEL GET-MASTER-ADDR-BY-NAME x
	SENTINEL CKQUORUM mymaster; SENTINEL CKQUORUM x; SENTINEL PENDING-SCRIPTS; SENTINEL CONFIG GET *; SENTINEL CONFIG GET x
	SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 0 *; SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 x 0 *; SENTINEL INFO-CACHE x
	SENTINEL INFO-CACHE mymaster; INFO sentinel; INFO keyspace; SUBSCRIBE a; PSUBSCRIBE b; PING; UNSUBSCRIBE; PUNSUBSCRIBE; UNSUBSCRIBE`

var variableText = regexp.MustCompile(`(?s)# Server.*|[0-9a-f]{40}|\d+`)

// shapeOf returns a reply with its types, and without numbers, IDs and the servers' own INFO.
func shapeOf(r wire.Reply) string {
	var elems []string
	for _, e := range r.Elems {
		elems = append(elems, shapeOf(e))
	}
	if len(elems) > 0 && len(r.Elems[0].Elems) > 0 { // records have no order
		slices.Sort(elems)
	}
	if r.Nil {
		r.Text = "nil"
	}
	return string(r.Kind) + variableText.ReplaceAllString(r.Text, "N") + strings.Join(elems, " ") + ";"
}

// watchedGroup is three servers with a Sentinel each. The first is the master.
type watchedGroup struct {
	sentinelPorts [3]int
	start, kill   func(i int)
}

func newWatchedGroup(t *testing.T) watchedGroup {
	return watchedGroup{sentinelPorts: [3]int{process.MustPort(t), process.MustPort(t), process.MustPort(t)}}
}

func (g *watchedGroup) dial(t *testing.T, i int) *wire.Conn {
	return wire.MustDial(t, fmt.Sprint("127.0.0.1:", g.sentinelPorts[i]))
}

func watchedRedis(t *testing.T) watchedGroup {
	g, program := newWatchedGroup(t), need.Program(t, "redis-server")
	var ports [3]int
	var dirs [3]string
	var servers, sentinels [3]*process.Server
	g.start = func(i int) {
		command := program + " --port {port} --dir {dir} --bind 127.0.0.1 --repl-diskless-sync-delay 0"
		if i > 0 {
			command += fmt.Sprint(" --replicaof 127.0.0.1 ", ports[0])
		}
		servers[i] = process.MustStart(t, command, ports[i], dirs[i])
		var err error
		if sentinels[i], err = process.Launch(program+" sentinel.conf --sentinel --port {port}", g.sentinelPorts[i], dirs[i]); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(sentinels[i].Kill)
		process.Eventually(t, func() error {
			c, err := wire.Dial(fmt.Sprint("127.0.0.1:", g.sentinelPorts[i]), time.Minute)
			if err == nil {
				defer c.Close()
				c.MustDo(t, "SENTINEL", "DEBUG", "info-period", "300", "publish-period", "300", "tilt-period", "1000")
			}
			return err
		})
	}
	g.kill = func(i int) { servers[i].Kill(); sentinels[i].Kill() }
	for i := range ports {
		ports[i], dirs[i] = process.MustPort(t), t.TempDir()
		config := fmt.Appendf(nil, "bind 127.0.0.1\nsentinel monitor mymaster 127.0.0.1 %d 2\n"+
			"sentinel down-after-milliseconds mymaster 2000\nsentinel failover-timeout mymaster 3000\n", ports[0])
		if err := os.WriteFile(filepath.Join(dirs[i], "sentinel.conf"), config, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return g
}

func watchedRedoubt(t *testing.T) (watchedGroup, *rig) {
	g, r := newWatchedGroup(t), newRig(t, "--election-timeout", "2000")
	g.start = func(i int) {
		if i == len(r.Nodes) {
			r.add()
		}
		options := []string{"--sentinel-port", strconv.Itoa(g.sentinelPorts[i]), "--join", r.Nodes[0].Addr()}
		r.must(r.Nodes[i].Start(options[:2+2*min(i, 1)]...))
		r.must(r.AwaitVoters(i + 1))
	}
	g.kill = func(i int) { r.Nodes[i].Kill() }
	return g, r
}

// TestSentinelPortAgainstSentinel takes both through a new replica, its restart, and a failover.
func TestSentinelPortAgainstSentinel(t *testing.T) {
	t.Parallel()
	redoubt, _ := watchedRedoubt(t)
	groups := [2]watchedGroup{watchedRedis(t), redoubt}
	var subscribers [2]*wire.Conn
	for i, g := range groups {
		g.start(0)
		g.start(1)
		subscribers[i] = g.dial(t, 1)
		subscribers[i].MustDo(t, "PSUBSCRIBE", "*")
	}
	events := [2]map[string]bool{{}, {}}
	for _, step := range []struct {
		happen  func(watchedGroup)
		awaited []string
	}{
		{func(g watchedGroup) { g.start(2) }, []string{"+slave slave", "+sentinel sentinel"}},
		{func(g watchedGroup) { g.kill(2) }, []string{"+sdown slave", "+sdown sentinel"}},
		{func(g watchedGroup) { g.start(2) }, []string{"-sdown slave", "-sdown sentinel", "+reboot slave"}},
		{func(g watchedGroup) { g.kill(0) }, []string{"+switch-master mymaster", "+slave slave", "+sdown slave"}},
	} {
		step.happen(groups[0])
		step.happen(groups[1])
		for i, c := range subscribers {
			c.Deadline(time.Now().Add(time.Minute))
			for missing := slices.Clone(step.awaited); len(missing) > 0; {
				r, err := c.Read()
				if err != nil {
					t.Fatalf("group %d has not published %q: %v", i, missing, err)
				}
				text := variableText.ReplaceAllString(strings.Join(r.Texts()[2:], " "), "N")
				events[i][text] = true
				missing = slices.DeleteFunc(missing, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
			}
		}
		if !events[0]["+switch-master mymaster N.N.N.N N N.N.N.N N"] {
			process.Eventually(t, func() error { return compareDialogue(t, groups) })
		}
	}
	for _, text := range slices.Sorted(maps.Keys(events[0])) {
		if !events[1][text] && !absentEvents.MatchString(text) && !strings.HasPrefix(text, "-sdown master") {
			t.Errorf("the event %q is missing", text)
		}
	}
	for text := range events[1] { // a Sentinel may hear of the failover before it misses the master
		if !events[0][text] && !strings.Contains(text, "down master") {
			t.Errorf("a Sentinel does not publish %q", text)
		}
	}
	compareNames(t, groups)
}

func compareDialogue(t *testing.T, groups [2]watchedGroup) (err error) {
	// A Sentinel keeps the last state of a dead replica's link.
	link := strings.NewReplacer("$err;", "$ok;")
	for _, hello := range []string{"HELLO 2;", "HELLO 3;"} {
		theirs, ours := groups[0].dial(t, 1), groups[1].dial(t, 1)
		defer theirs.Close()
		defer ours.Close()
		for line := range strings.SplitSeq(hello+strings.ReplaceAll(sentinelDialogue, "\n", ";"), ";") {
			want, _ := theirs.Do(strings.Fields(line)...)
			got, _ := ours.Do(strings.Fields(line)...)
			if got.Kind == 0 || link.Replace(shapeOf(got)) != link.Replace(shapeOf(want)) {
				err = errors.Join(err, fmt.Errorf("%s %s =\n%s\nwant\n%s", hello, line, shapeOf(got), shapeOf(want)))
			}
		}
	}
	return err
}

// compareNames checks that each command and field exists or is known to be absent, and that the
// dialogue has each command.
func compareNames(t *testing.T, groups [2]watchedGroup) {
	theirs, ours := groups[0].dial(t, 1), groups[1].dial(t, 1)
	known := ours.MustDo(t, "COMMAND", "LIST").Texts()
	for _, name := range theirs.MustDo(t, "COMMAND", "LIST").Texts() {
		line := strings.ToUpper(strings.ReplaceAll(name, "|", " "))
		switch exists := slices.Contains(known, name); {
		case exists == absentCommands.MatchString(name):
			t.Errorf("%s exists: %v", line, exists)
		case strings.HasSuffix(name, "|help"):
			ours.MustDo(t, strings.Fields(line)...)
		case exists && !strings.Contains(sentinelDialogue+"; COMMAND LIST; CLIENT INFO", line):
			t.Errorf("%s is not compared", line)
		}
	}
	for line, pattern := range map[string]string{"INFO": `(?m)^(\w+):`, "CLIENT INFO": `([\w-]+)=`, "CLIENT LIST": `([\w-]+)=`} {
		field := regexp.MustCompile(pattern)
		got := field.FindAllString(ours.MustDo(t, strings.Fields(line)...).Text, -1)
		for _, want := range field.FindAllStringSubmatch(theirs.MustDo(t, strings.Fields(line)...).Text, -1) {
			if !slices.Contains(got, want[0]) && !absentFields.MatchString(want[1]) {
				t.Errorf("%s lacks %s", line, want[1])
			}
		}
	}
}

func TestSentinelPortSettings(t *testing.T) {
	t.Parallel()
	g, r := watchedRedoubt(t)
	g.start(0)
	g.start(1)
	c := g.dial(t, 0)
	awaitField := func(list, field, want string) {
		process.Await(t, list+" has "+field, func() bool {
			records := c.MustDo(t, "SENTINEL", list, "mymaster").Elems
			return len(records) == 1 && records[0].Fields()[field] == want
		})
	}
	r.expect(r.Nodes[1], "OK", "CONFIG", "SET", "sentinel-announce-port", "7", "replica-priority", "8")
	awaitField("SENTINELS", "port", "7")
	awaitField("REPLICAS", "slave-priority", "8")
	r.expect(r.Nodes[1], "OK", "CONFIG", "SET", "replica-announced", "no")
	process.Await(t, "the replica is hidden", func() bool { return len(c.MustDo(t, "SENTINEL", "REPLICAS", "mymaster").Elems) == 0 })

	for _, line := range []string{"ACL SETUSER app on >own", "ACL SETUSER open on nopass", "ACL SETUSER former off >own",
		"CONFIG SET sentinel-password port"} {
		r.expect(r.Nodes[0], "OK", strings.Fields(line)...)
	}
	for login, want := range map[string]bool{"app own": true, "app port": false, "open x": false, "former own": false,
		"default x": false, "default port": true} {
		if reply, _ := c.Do(strings.Fields("AUTH " + login)...); reply.Text == "OK" != want {
			t.Errorf("AUTH %s = %s", login, reply)
		}
	}
	r.Nodes[1].Kill()
	process.Await(t, "the quorum is reported as lost", func() bool {
		reply, _ := c.Do("SENTINEL", "CKQUORUM", "mymaster")
		return strings.HasPrefix(reply.Text, "NOQUORUM 1 usable")
	})
}
