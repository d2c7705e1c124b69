package features

import (
	"flag"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var number = flag.Int("users", 60, "how many users are tried")

const (
	calls   = 25 // commands of each user
	tooMany = 10 // differences that end the test
)

// endpoint is one of the two servers.
type endpoint struct {
	admin *wire.Conn
	user  *wire.Conn
}

func newEndpoint(t *testing.T, command string) *endpoint {
	t.Helper()
	addr := process.MustServe(t, command, "--enable-debug-command", "yes").Addr
	return &endpoint{wire.MustDial(t, addr), wire.MustDial(t, addr)}
}

// words of rules. %R, %RW~* and patterns with spaces are not among them: there the servers differ.
var words = strings.Fields(`
	+@all -@all allcommands nocommands +get -get +set -set +config -config +config|get -config|get +config|set +client +client|id -client|id +select|0 +select|1
	+@read +@write +@string +@list +@hash +@set +@sortedset +@keyspace +@fast +@slow +@dangerous +@admin +@pubsub +@scripting +@connection +@stream +@geo +@bitmap +@transaction +@blocking
	-@read -@write -@string -@list -@hash -@keyspace -@fast -@slow -@dangerous -@admin -@pubsub -@scripting -@connection -@transaction
	~a ~b* ~?1 ~[ab]* ~* allkeys resetkeys %R~a %R~b* %W~a* %W~c %RW~b1 %R~* %W~* &a &b* &* allchannels resetchannels
	(+get~a) (+@read,~b*) (+@write,%W~a*) (+@all,%R~*) (~*,+mget,+sort) (&a,+publish) (+eval,+get,~a*) () clearselectors
	+mget +sort +eval +eval_ro +publish +copy +debug|object -debug +nosuch +config|nosuch +get|x -get|x +@nosuch ~ & foo`)

// lines are commands; k is a key, c a channel.
var lines = strings.Split(strings.TrimSpace(`
GET k
SET k 1
SET k 1 GET
SET k 1 NX
GETSET k 1
APPEND k x
STRLEN k
MGET k k
MSET k 1 k 2
MSETNX k 1 k 2
DEL k k
EXISTS k k
TOUCH k
TYPE k
EXPIRE k 100
TTL k
OBJECT ENCODING k
COPY k k REPLACE
RENAME k k
LPUSH k 1 2
LRANGE k 0 -1
LMOVE k k LEFT RIGHT
BLPOP k k 0.001
SADD k 1
SMEMBERS k
SINTERSTORE k k k
SINTERCARD 2 k k
ZADD k 1 a
ZUNIONSTORE k 2 k k
ZUNION 2 k k
ZRANGESTORE k k 0 -1
HSET k f 1
HEXISTS k f
HGETALL k
BITFIELD k GET u4 0
BITFIELD k SET u4 0 1
BITOP AND k k k
PFADD k 1
PFCOUNT k k
PFMERGE k k
GEOADD k 1 1 m
GEORADIUS k 1 1 1 m
GEORADIUS k 1 1 1 m STORE k
GEOSEARCHSTORE k k FROMLONLAT 1 1 BYRADIUS 1 m
XADD k * f 1
XREAD COUNT 1 STREAMS k k 0 0
XGROUP CREATE k g 0 MKSTREAM
XINFO STREAM k
SORT k
SORT k BY nosort
SORT k BY w_*
SORT k GET #
SORT k BY w_* STORE k
SORT_RO k GET k*
EVAL return(1) 0
EVAL return(redis.call('get',KEYS[1])) 1 k
EVAL return(redis.call('set',KEYS[1],1)) 1 k
EVAL return(redis.call('get','a1')) 0
EVAL return(redis.pcall('publish','a','x')) 0
EVAL return(redis.call('ping')) 0
EVAL return(redis.acl_check_cmd('set','b1','x')) 0
EVAL_RO return(redis.call('get',KEYS[1])) 1 k
PUBLISH c x
SPUBLISH c x
CONFIG GET maxmemory
CONFIG SET maxmemory 0
CONFIG RESETSTAT
CLIENT ID
CLIENT SETNAME x
CLIENT LIST
SELECT 0
PING
ECHO x
DBSIZE
KEYS a
SCAN 0
RANDOMKEY
WATCH k
UNWATCH
DEBUG OBJECT k
MEMORY USAGE k
DUMP k
ACL WHOAMI
ACL LIST
SLOWLOG GET
COMMAND COUNT
INFO server
NOSUCH k
GET
`), "\n")

func pick(r *rand.Rand, list ...string) string { return list[r.IntN(len(list))] }

func command(r *rand.Rand) []string {
	args := strings.Fields(pick(r, lines...))
	for i := 1; i < len(args); i++ {
		switch args[i] {
		case "k":
			args[i] = pick(r, "a", "a1", "b", "b1", "c", "d")
		case "c":
			args[i] = pick(r, "a", "b1", "c")
		}
	}
	return args
}

func rules(r *rand.Rand) []string {
	rules := []string{"reset", "on", "nopass"}
	for range 1 + r.IntN(9) {
		rules = append(rules, strings.ReplaceAll(strings.Replace(pick(r, words...), "get~", "get,~", 1), ",", " "))
	}
	return rules
}

// decision returns what a reply says about permissions. The reply of an allowed command is not
// checked by this test.
func decision(reply string) string {
	for _, part := range []string{"NOPERM", "The user executing the script", "insufficient ACL permissions"} {
		if strings.Contains(reply, part) {
			return reply
		}
	}
	return "allowed"
}

// TestUsersLikeRedis gives random users random rules, on redis-server and on this server. Both must
// make the same decisions, in ACL DRYRUN and in the replies to commands of all kinds.
func TestUsersLikeRedis(t *testing.T) {
	need.Program(t, "redis-server")
	t.Parallel()
	sides := []*endpoint{newEndpoint(t, "redis-server --port {port} --dir {dir} --save ''"), newEndpoint(t, process.Command(*binary))}
	r := rand.New(rand.NewPCG(*seed, 0))
	different, refused, allowed := 0, 0, 0
	both := func(of func(*endpoint) *wire.Conn, args ...string) (replies []string) {
		for _, s := range sides {
			replies = append(replies, of(s).Ask(t, args...).String())
		}
		return replies
	}
	admin, user := func(s *endpoint) *wire.Conn { return s.admin }, func(s *endpoint) *wire.Conn { return s.user }
	for range *number {
		said := rules(r)
		same := func(what string, args []string, replies []string) {
			if replies[0] != replies[1] {
				different++
				t.Errorf("a user of the rules %q: %s %q\n redis %s\n here  %s", said, what, args, replies[0], replies[1])
			}
		}
		set := both(admin, append([]string{"ACL", "SETUSER", "u"}, said...)...)
		if same("is", said, set); !strings.Contains(set[0], "OK") {
			continue
		}
		both(user, "AUTH", "u", "x")
		for range calls {
			args := command(r)
			same("tries", args, both(admin, append([]string{"ACL", "DRYRUN", "u"}, args...)...))
			replies := both(user, args...)
			for i := range replies {
				replies[i] = decision(replies[i])
			}
			if same("runs", args, replies); replies[0] == "allowed" {
				allowed++
			} else {
				refused++
			}
		}
		if different > tooMany {
			return
		}
	}
	if allowed < *number || refused < *number {
		t.Errorf("of the commands %d were allowed and %d refused: these rules try nothing", allowed, refused)
	}
	if users := both(admin, "ACL", "USERS"); users[0] != users[1] {
		t.Error("the servers have other users")
	}
}
