package clients

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// replies runs lines of the form "command -> a part of its reply".
func (c *testClient) replies(lines string) {
	c.T.Helper()
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		request, want, _ := strings.Cut(strings.TrimSpace(line), " -> ")
		c.Contains(request, want)
	}
}

func TestInvalidSessionCommands(t *testing.T) {
	t.Parallel()
	startNode(t).dial(t).replies(`
		ACL SETUSER "a b" -> can't contain spaces
		ACL GETUSER "a b" -> (nil)
		ACL DRYRUN nobody GET k -> not found
		ACL SAVE -> not configured to use an ACL file
		ACL LOAD -> not configured to use an ACL file
		ACL LOG 1 2 -> wrong number of arguments
		ACL CAT nothing -> Unknown category
		ACL GENPASS 0 -> must be the number of bits
		CLIENT KILL "" -> No such client
		CLIENT KILL MAXAGE x -> not an integer
		CLIENT KILL MAXAGE 0 -> greater than 0
		CLIENT KILL UNKNOWN x -> syntax error
		HELLO 2 SETNAME "a b" -> cannot contain spaces
		REPLCONF LISTENING-PORT x -> not an integer
		REPLCONF RDB-FILTER-ONLY "'" -> Missing rdb-filter-only values
		ACL LOG x -> not an integer
		REVISION UNKNOWN -> unknown subcommand
		XRANGE __changes__ x + -> Invalid stream ID
		XREAD COUNT x STREAMS __changes__ 0 -> not an integer
		HOTKEYS COLLECT METRICS 1 CPU SLOTS 0 -> SLOTS count must be
		HOTKEYS COLLECT METRICS 1 CPU SLOTS 1 16384 -> out of range slot
		MULTI -> OK
		MONITOR -> QUEUED
		EXEC -> MONITOR isn't allowed`)
}

func TestInvalidTrackingOptions(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	c.replies(strings.ReplaceAll(`
		CLIENT TRACKING ON REDIRECT SELF REDIRECT SELF -> single other client
		CLIENT TRACKING ON REDIRECT x -> not an integer
		CLIENT TRACKING ON REDIRECT 999999 -> does not exist
		CLIENT TRACKING ON UNKNOWN -> syntax error
		CLIENT TRACKING ON PREFIX a -> requires BCAST
		CLIENT TRACKING ON BCAST OPTIN -> not compatible
		CLIENT TRACKING ON BCAST PREFIX a PREFIX ab -> overlaps
		CLIENT TRACKINGINFO -> "off"
		CLIENT TRACKING ON OPTIN -> OK
		CLIENT TRACKING ON BCAST -> can't switch BCAST
		CLIENT TRACKING ON OPTOUT -> can't switch OPTIN/OPTOUT
		CLIENT CACHING MAYBE -> syntax error
		CLIENT CACHING NO -> in OPTOUT mode
		CLIENT TRACKING OFF -> OK
		CLIENT TRACKING ON OPTOUT -> OK
		CLIENT CACHING YES -> in OPTIN mode`, "SELF", strings.TrimPrefix(c.Run("CLIENT ID"), "(integer) ")))
}

func TestCacheLearnsOfBrokenRedirect(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, receiver, cache := n.dial(t), n.dial(t), n.dial(t)
	id := strings.TrimPrefix(receiver.Run("CLIENT ID"), "(integer) ")
	cache.sendAll("HELLO 3", "CLIENT TRACKING ON BCAST NOLOOP REDIRECT "+id)
	cache.Next()
	cache.Expect("+ OK")
	receiver.Want("QUIT", "OK")
	process.Await(t, "the receiver is gone", func() bool { return c.Field("clients", "connected_clients") == 2 })
	c.Want("SET k v", "OK")
	cache.Expect("> tracking-redir-broken " + id)
}

func TestRightsForIndirectKeys(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--slowlog-log-slower-than", "0")
	n.dial(t).replies(strings.ReplaceAll(`
		SET secret v -> OK
		MIGRATE TARGET secret 1 0 KEYS a -> must be set to the empty string
		MIGRATE TARGET secret 1 0 UNKNOWN -> syntax error
		MIGRATE TARGET secret x 0 -> not an integer
		ACL SETUSER u on nopass ~a* +@all -restore -> OK
		ACL SETUSER elsewhere on nopass ~* +@all db=1 -> OK
		ACL DRYRUN elsewhere GET a -> no permissions to access the database
		ACL DRYRUN default GET secret -> OK
		AUTH u x -> OK
		MIGRATE TARGET secret 1 0 -> NOPERM
		MIGRATE TARGET "" 1 0 AUTH KEYS KEYS a secret -> NOPERM
		MIGRATE TARGET "" 1 0 AUTH2 KEYS password KEYS a -> NOKEY
		SLOWLOG GET 1 -> (redacted)
		RESTORE-ASKING a 0 x -> NOPERM
		MULTI -> OK
		SORT a GET secre* -> QUEUED
		EXEC -> denied`, "TARGET", strings.Replace(n.addr, ":", " ", 1)))
}

func TestRequestOverItsSizeLimit(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--max-request-size", "1mb").dial(t)
	half := strings.Repeat("x", 600<<10)
	if got := c.Run("MSET a " + half + " b " + half); !strings.Contains(got, "max-request-size") {
		t.Errorf("MSET = %s", got)
	}
	c.Want("DBSIZE", "(integer) 0")
}

func TestRareFormsOfSessionCommands(t *testing.T) {
	t.Parallel()
	startNode(t).dial(t).replies(`
		ACL CAT -> "keyspace"
		ACL GENPASS 8 8 -> wrong number of arguments
		ACL GENPASS x -> not an integer
		ACL SETUSER app on nopass -> OK
		ACL DRYRUN app AUTH x -> OK
		AUTH nobody x -> WRONGPASS
		ACL LOG -> "nobody"
		ACL LOG RESET -> OK
		ACL LOG -> (empty array)
		CLIENT NO-TOUCH maybe -> syntax error
		CLIENT HELP -> TRACKING
		CLIENT TRACKING ON NOLOOP -> OK
		CLIENT TRACKINGINFO -> "noloop"
		CLIENT TRACKING OFF -> OK
		COMMAND INFO -> "zadd"
		REPLCONF IP-ADDRESS 127.0.0.1 -> no stream of commands
		XRANGE __changes__ - + COUNT 0 -> (nil)
		ACL SETUSER app +@all ~__changes__ -> OK
		AUTH app x -> OK
		XINFO STREAM __changes__ -> NOPERM`)
}

func TestInvalidJSONRequests(t *testing.T) {
	t.Parallel()
	startNode(t, "--proto-max-bulk-len", "1mb").dial(t).replies(`
		JSON.SET d $ [1] -> OK
		JSON.GET d INDENT -> wrong number of arguments
		JSON.ARRPOP d FORMAT EXPAND -> FORMAT
		JSON.GET d "$.\xff" -> UTF-8
		JSON.GET d "$['a',]" -> expected a quoted name
		JSON.SET d $ [` + strings.Repeat("1e15,", 100_000) + `1] -> proto-max-bulk-len
		JSON.GET d -> "[1]"`)
}

func TestWatchedKeysOfTwoSlots(t *testing.T) {
	t.Parallel()
	s := &Session{svc: &Service{machine: &sm.Machine{}}}
	fieldOf[atomic.Pointer[slot.Table]](s.svc.machine, "slotTable").Store(&slot.Table{Self: 1, Shards: []slot.Shard{{ID: 1}}})
	s.transaction.begin()
	s.transaction.watch([]sm.WatchGuard{{Key: []byte("a")}, {Key: []byte("b")}})
	if _, err := s.slotOf(&commandEntry{FullName: "exec"}, nil); err != command.ErrCrossSlot {
		t.Errorf("EXEC: %v, want %v", err, command.ErrCrossSlot)
	}
}

func TestLogsShowCommandsAsSent(t *testing.T) {
	for logged, want := range map[string]string{command.RevokeAs + "|app|7": "LEASE|REVOKE|7", command.RunAs + "|app| EVAL|s": "EVAL|s"} {
		if got := bytes.Join(asSent(bytes.Split([]byte(logged), []byte("|"))), []byte("|")); string(got) != want {
			t.Errorf("asSent(%q) = %q, want %q", logged, got, want)
		}
	}
}
