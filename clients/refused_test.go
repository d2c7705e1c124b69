package clients

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/test/lib/race"
)

// statisticsOfClient are the fields of CLIENT LIST that any request changes.
var statisticsOfClient = regexp.MustCompile(` (age|idle|qbuf|argv-mem|omem|tot-mem|cmd)=\S*`)

// TestRefusedCommandsLeaveNoTrace sends every command as a client that may not run it. Afterwards
// the node and the connection look as before, to an administrator and from inside.
func TestRefusedCommandsLeaveNoTrace(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		setup   []string
		refusal string
	}{
		"no login":                {nil, "NOAUTH"},
		"no permission":           {[]string{"AUTH app word"}, "NOPERM"},
		"a subscriber":            {[]string{"HELLO 3 AUTH app word", "CLIENT TRACKING ON", "SUBSCRIBE orders"}, "NOPERM"},
		"a subscriber with RESP2": {[]string{"AUTH secret", "SUBSCRIBE orders"}, "Can't execute"},
		"in a transaction":        {[]string{"AUTH app word", "MULTI"}, "NOPERM"},
		"a tenant":                {[]string{"AUTH tenant word"}, "NOPERM"},
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, "--requirepass", "secret", "--client-scope", "group", "--maxmemory", "10mb",
				"--maxmemory-policy", "allkeys-lru")
			admin, client := n.dial(t), n.dial(t)
			admin.replies(`
				AUTH secret -> OK
				ACL SETUSER app on >word &orders +subscribe +client|tracking +multi -> OK
				ACL SETUSER tenant on >word ~tenant:* +@all -> OK
				SET 1 v -> OK`)
			for _, line := range c.setup {
				client.Run(line)
			}
			before, config, refused := n.traces(admin), admin.Run("CONFIG GET *"), 0
			for _, args := range n.everyRequest() {
				e, _ := n.lookup(n.commands.Find([]byte(args[0])), bytesOf(args))
				if e == nil || !isRefusedTo(name, e, args) {
					continue
				}
				if reply := client.Run(strings.Join(args, " ")); !strings.Contains(reply, c.refusal) {
					t.Fatalf("%s = %s, want %s", args, reply, c.refusal)
				}
				if refused++; n.traces(admin) != before {
					t.Fatalf("%s was refused, and has changed\n%s\nto\n%s", args, before, n.traces(admin))
				}
			}
			admin.Want("CONFIG GET *", config)
			if refused < 200 {
				t.Errorf("only %d commands were refused", refused)
			}
		})
	}
}

func isRefusedTo(client string, e *commandEntry, args []string) bool {
	switch client {
	case "no login":
		return e.Flags&command.NoAuth == 0 || len(args) > 2 && args[2] == "SETNAME"
	case "a subscriber with RESP2":
		return !strings.Contains(e.FullName, "subscribe") && !slices.Contains([]string{"ping", "quit", "reset", "exec"}, e.FullName) &&
			e.Flags&command.Protected == 0
	case "a tenant":
		return e.FullName == "raft|member-call" || len(e.Uses(nil, bytesOf(args))) > 0 && !strings.Contains(e.FullName, "unsubscribe")
	}
	return e.Flags&command.NoAuth == 0 && !slices.Contains([]string{"subscribe", "client|tracking", "multi", "exec"}, e.FullName)
}

// everyRequest returns a request for each command and subcommand, with the shortest arguments.
func (n *testNode) everyRequest() [][]string {
	list := [][]string{{"HELLO", "2", "SETNAME", "named"}, {"EVAL", "\"#!lua flags=no-writes\\nreturn 1\"", "1", "1"}}
	add := func(e *commandEntry, args ...string) {
		for !e.Arity.Allows(len(args)) {
			args = append(args, "1")
		}
		list = append(list, args)
	}
	for _, name := range slices.Sorted(maps.Keys(n.commands.ByName)) {
		e := n.commands.ByName[name]
		for _, sub := range e.Children {
			add(sub, name, sub.Name)
		}
		if len(e.Children) == 0 {
			add(e, name)
		}
	}
	return list
}

func bytesOf(args []string) (list [][]byte) {
	for _, arg := range args {
		list = append(list, []byte(arg))
	}
	return list
}

// traces returns what a command could have changed.
func (n *testNode) traces(admin *testClient) string {
	lines := []string{"CLIENT LIST", "REVISION", "DBSIZE", "ACL LIST", "PUBSUB CHANNELS", "PUBSUB NUMPAT", "PUBSUB SHARDCHANNELS"}
	admin.sendAll(lines...)
	var text strings.Builder
	for range lines {
		fmt.Fprintln(&text, statisticsOfClient.ReplaceAllString(admin.Next(), ""))
	}
	for _, s := range n.clients.All() {
		done := make(chan struct{})
		s.loop.post(func() {
			defer close(done)
			fmt.Fprintln(&text, s.info.ID, s.isFromNode(), s.proto, s.replyMode, s.allowsStaleReads, s.hasChosenReads, s.sentReplicaOf,
				s.noTouch, s.reportedRole, s.replconf, s.drain.phase, s.lastWriteRev, s.hotKeyCollector, s.clientCache != nil)
		})
		<-done
	}
	fmt.Fprintln(&text, n.pause.Active())
	return text.String()
}
