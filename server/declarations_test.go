package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// sessionCommands returns the commands and subcommands that have neither Read nor Write, by their
// full names. TestDeclarations of package command checks the others.
func sessionCommands(t *testing.T) map[string]*command.Spec {
	all := map[string]*command.Spec{}
	for _, s := range startNode(t).clients.Table().Public() {
		if s.IsSession() && (len(s.Subcommands) == 0 || s.Arity.Allows(1)) {
			all[s.Name] = s
		}
		for _, sub := range s.Subcommands {
			if sub.IsSession() {
				all[s.Name+" "+sub.Name] = &sub
			}
		}
	}
	return all
}

// TestSessionDeclarations checks that each session command has declared the properties that the
// rest of its declaration calls for.
func TestSessionDeclarations(t *testing.T) {
	t.Parallel()
	for name, s := range sessionCommands(t) {
		require := func(ok bool, problem string) {
			if !ok {
				t.Errorf("%s: %s", name, problem)
			}
		}
		has := func(flags command.Flags) bool { return s.Flags&flags != 0 }
		require(s.Scope != 0, "a session command needs a Scope")
		require(s.ACLCategories&acl.Transaction == 0 || has(command.NotQueued|command.Inert),
			"a command about transactions needs NotQueued or Inert")
		require(!has(command.PubSub) || !has(command.NoScript) || has(command.AllowSubscribed),
			"a command that changes subscriptions needs AllowSubscribed")
		require(s.ChannelArgs == 0 || has(command.NeedsLeader), "a command that subscribes needs NeedsLeader")
		require(!s.Reads() || !strings.Contains(s.Syntax, "command [arg") || s.Permissions.InnerCommandIndex > 0,
			"a read that runs another command needs Permissions.InnerCommandIndex")
		family, sub, _ := strings.Cut(name, " ")
		isLocal := family == "CLIENT" || slices.Contains([]string{"GET", "GETUSER", "LIST", "USERS", "DRYRUN"}, sub)
		require(s.Scope != command.GroupScope || !has(command.Admin) || isLocal || s.ChangesGroup != nil,
			"an administrative command about the group needs ChangesGroup")
		require(s.Permissions.InnerCommandIndex < s.Arity.Min, "Permissions.InnerCommandIndex names an optional argument")
	}
}

// TestSessionFlagsAreRedis compares NotQueued and AllowSubscribed with what Redis does, since its
// reply to COMMAND does not show them.
func TestSessionFlagsAreRedis(t *testing.T) {
	t.Parallel()
	need.Program(t, "redis-server")
	redis := process.MustServe(t, "redis-server --port {port} --dir {dir} --save ''")
	after := func(first, line string) string {
		c := talk.Dial(t, redis.Addr)
		defer c.Close()
		c.Run(first)
		return c.Run(line)
	}
	for name, s := range sessionCommands(t) {
		line := name + strings.Repeat(" x", max(0, s.Arity.Min-len(strings.Fields(name))))
		inMulti := after("MULTI", line)
		isRefused := slices.ContainsFunc([]string{"ERR unknown", "ommand not allowed", "wrong number"}, func(text string) bool {
			return strings.Contains(inMulti, text)
		})
		if isRefused {
			continue
		}
		if got, want := s.Flags&command.NotQueued != 0, inMulti != "QUEUED"; got != want {
			t.Errorf("%s: NotQueued is %t, but in MULTI Redis replies %s", name, got, inMulti)
		}
		subscribed := after("SUBSCRIBE c", line)
		if got, want := s.Flags&command.AllowSubscribed != 0, !strings.Contains(subscribed, "Can't execute"); got != want {
			t.Errorf("%s: AllowSubscribed is %t, but to a subscriber Redis replies %s", name, got, subscribed)
		}
	}
}
