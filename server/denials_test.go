package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// commandPaths are all ways in which a Redis client can make a node run GET. Each is a pipeline,
// with | between arguments. Packages etcd and console test the paths of their own clients.
var commandPaths = map[string][]string{
	"direct":                 {"GET|k"},
	"after a write":          {"INCR|{k}n", "GET|k"},
	"MULTI":                  {"MULTI", "GET|k", "EXEC"},
	"EVAL":                   {"EVAL|return redis.call('get', 'k')|1|k"},
	"EVALSHA":                {"EVALSHA|$SHA|1|k"},
	"EVAL_RO":                {"EVAL_RO|return redis.call('GET', 'k')|1|k"},
	"EVALSHA_RO":             {"EVALSHA_RO|$SHA|1|k"},
	"EVAL_RO after a write":  {"INCR|{k}n", "EVALSHA_RO|$SHA|1|k"},
	"EVAL with no-writes":    {"EVAL|#!lua flags=no-writes\nreturn redis.call('GET', 'k')|1|k"},
	"no-writes in MULTI":     {"MULTI", "FCALL|quiet|1|k", "EXEC"},
	"EVAL in MULTI":          {"MULTI", "EVALSHA|$SHA|1|k", "EXEC"},
	"EVAL_RO in MULTI":       {"MULTI", "EVALSHA_RO|$SHA|1|k", "EXEC"},
	"EVAL in the background": {"EVAL|for i = 1, 200 do redis.call('SET', '{k}' .. i, i) end return redis.pcall('GET', 'k')|1|k"},
	"FCALL":                  {"FCALL|plain|1|k"},
	"FCALL_RO":               {"FCALL_RO|quiet|1|k"},
	"TXN":                    {"TXN|THEN|GET|k"},
	"TXN in MULTI":           {"MULTI", "TXN|THEN|GET|k", "EXEC"},
	"nested TXN":             {"TXN|IF|k|VERSION|=|0|ELSE|TXN|THEN|GET|k|END"},
	"AT":                     {"AT|$REV|GET|k"},
}

// checkPaths reads k on each path, and checks whether the value arrives.
func checkPaths(t *testing.T, admin, n *groupNode, user string, wantsValue bool) {
	t.Helper()
	setup := wire.MustDial(t, admin.addr())
	setup.MustDo(t, "SET", "k", "private")
	setup.MustDo(t, "FUNCTION", "LOAD", "REPLACE", "#!lua name=paths\nlocal function get() return redis.call('GET', 'k') end\n"+
		"redis.register_function('plain', get) redis.register_function{function_name='quiet', callback=get, flags={'no-writes'}}")
	sha := setup.MustDo(t, "SCRIPT", "LOAD", "return redis.call('GET', 'k')").Text
	n.do(t, "EXISTS k") // n has applied the users
	values := strings.NewReplacer("$SHA", sha, "$REV", fmt.Sprint(admin.revision()))
	for name, lines := range commandPaths {
		c := wire.MustDial(t, n.addr())
		c.MustDo(t, "AUTH", user, "any")
		for _, line := range lines {
			c.Append(strings.Split(values.Replace(line), "|")...)
		}
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		var replies string
		for range lines {
			reply, _ := c.Read()
			replies += reply.String()
		}
		if strings.Contains(replies, "private") != wantsValue {
			t.Errorf("%s, as %s: %s", name, user, replies)
		}
		c.Close()
	}
}

func TestDenialsHoldOnEveryPath(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	for _, kind := range []string{"member", "shard"} {
		t.Run(kind, func(t *testing.T) {
			plain, hardened := newGroupNode(t), newGroupNode(t)
			plain.open(t, "--large-request-changes", "50")
			defer plain.Close()
			options := []string{"--large-request-changes", "50", "--rename-command", "GET", "FETCH"}
			if kind == "member" {
				options = append(options, "--join", plain.addr())
			}
			hardened.open(t, options...)
			defer hardened.Close()
			if kind == "shard" { // it has no slots, so it forwards everything
				wire.MustDial(t, plain.addr()).MustDo(t, "RAFT", "SHARD", "ADD", hardened.addr())
			}
			plain.do(t, "ACL SETUSER noget on nopass ~* +@all -get")
			plain.do(t, "ACL SETUSER limited on nopass ~* +@all -keys")
			process.Await(t, "the users arrive", func() bool { return hardened.users.Find("limited") != nil })
			checkPaths(t, plain, plain, "limited", true)
			checkPaths(t, plain, plain, "noget", false)
			checkPaths(t, plain, hardened, "default", false)
			checkPaths(t, plain, hardened, "limited", false)

			const copies = "return redis.call('SET', '{k}copy', redis.call('fetch', 'k') .. redis.pcall('GET', 'k').err)"
			wire.MustDial(t, hardened.addr()).MustDo(t, "EVAL", copies, "1", "k")
			if got := plain.do(t, "GET {k}copy").Text; !strings.HasPrefix(got, "privateERR Unknown Redis command") {
				t.Errorf("the node without renames has stored %q", got)
			}
		})
	}
}

func TestStepsOfTxnNeedTheirCommands(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	for rules, want := range map[string]string{
		"+txn":                       "GET RANGE COUNT SET DEL DELRANGE",
		"+txn +get":                  "GET RANGE COUNT SET DEL DELRANGE",
		"+txn -del":                  "GET RANGE COUNT SET",
		"+txn -del db=0":             "GET RANGE COUNT SET",
		"+@all -set +txn":            "GET RANGE COUNT DEL DELRANGE",
		"+@all -@read":               "SET DEL DELRANGE",
		"+@write":                    "SET DEL DELRANGE",
		"+@all -del (+@all ~other*)": "GET RANGE COUNT SET",
		"+get +set +del":             "",
	} {
		c.Want("ACL SETUSER app reset ~* "+rules, "OK")
		var allowed []string
		for _, step := range []string{"GET k", "RANGE a b", "COUNT a b", "SET k v", "DEL k", "DELRANGE a b"} {
			if c.Run("ACL DRYRUN app TXN THEN "+step) == "OK" {
				allowed = append(allowed, strings.Fields(step)[0])
			}
		}
		if got := strings.Join(allowed, " "); got != want {
			t.Errorf("%s allows %q, want %q", rules, got, want)
		}
	}
}

func TestDisarmingNeedsItsOwnPermission(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for rules, want := range map[string]string{
		"+raft|alarm": "NOPERM", "+@all -raft|alarm": "NOPERM",
		"+raft|alarm +raft|disarm": "(integer) 0", "+raft": "(integer) 0", "+@admin": "(integer) 0",
	} {
		c := n.dial(t)
		c.Want("ACL SETUSER oncall reset on nopass "+rules, "OK")
		c.Want("AUTH oncall any", "OK")
		c.Contains("RAFT ALARM disarm", want)
		c.Contains("RAFT DISARM NOSPACE", want)
	}
}
