package server

import (
	"bufio"
	"net"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestMigrateToRedis moves keys of every type to a redis-server.
func TestMigrateToRedis(t *testing.T) {
	redis, c := startRedis(t), startNode(t).dial(t)
	port := strings.TrimPrefix(strings.Split(redis.Run("CONFIG GET port"), "\n")[1], "2) ")
	to := "MIGRATE 127.0.0.1 " + port + " "
	c.Want("SET s v PX 100000", "OK")
	c.Want("RPUSH l 1 2 3", "(integer) 3")
	c.Want("SADD set a 1", "(integer) 2")
	c.Want("ZADD z 1.5 a", "(integer) 1")
	c.Want("HSET h f v", "(integer) 1")
	c.Want("XADD x 1-1 f v", `"1-1"`)
	c.Want(to+"nope 0 1000", "NOKEY")
	c.Want(to+`"" 0 1000 COPY KEYS s nope l`, "OK")
	c.Want("EXISTS s l", "(integer) 2")
	c.Want(to+"s 0 1000", "(error) ERR Target instance replied with error: BUSYKEY Target key name already exists.")
	c.Want(to+`"" 0 1000 KEYS s set l z h x`, "(error) ERR Target instance replied with error: BUSYKEY Target key name already exists.")
	c.Want("DBSIZE", "(integer) 2") // the migrated keys are deleted here
	c.Want(to+`"" 0 1000 REPLACE KEYS s l`, "OK")
	c.Want("DBSIZE", "(integer) 0")
	redis.Want("DBSIZE", "(integer) 6")
	redis.Want("GET s", `"v"`)
	redis.Want("LRANGE l 0 -1", "1) \"1\"\n2) \"2\"\n3) \"3\"")
	redis.Want("XRANGE x - +", "1) 1) \"1-1\"\n   2) 1) \"f\"\n      2) \"v\"")
	redis.Want("CONFIG SET requirepass secret", "OK")
	c.Want("SET s w", "OK")
	c.Want(to+"s 0 1000 REPLACE AUTH wrong",
		"(error) ERR Target instance replied with error: WRONGPASS invalid username-password pair or user is disabled.")
	c.Want(to+"s 0 1000 REPLACE AUTH2 default secret", "OK")
	redis.Want("GET s", `"w"`)
}

// TestMigrateKeepsWhatChanges: a key that is written while it is sent stays as it is.
func TestMigrateKeepsWhatChanges(t *testing.T) {
	target, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	arrived, answer := make(chan bool), make(chan bool)
	go func() {
		conn, err := target.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		in := bufio.NewReader(conn)
		for {
			line, err := in.ReadString('\n')
			switch {
			case err != nil:
				return
			case strings.HasPrefix(line, "SELECT"):
				conn.Write([]byte("+OK\r\n"))
			case strings.HasPrefix(line, "RESTORE"):
				arrived <- true
				<-answer
				conn.Write([]byte("+OK\r\n"))
			}
		}
	}()
	n := startNode(t)
	c, mover := n.dial(t), n.dial(t)
	c.Want("SET k before", "OK")
	_, port, _ := net.SplitHostPort(target.Addr().String())
	mover.Send("MIGRATE", "127.0.0.1", port, "k", "0", "10000")
	<-arrived
	c.Want("SET k after", "OK")
	answer <- true
	var r wire.Reply
	if r, err = mover.Read(); err != nil || !strings.Contains(r.Text, "written here while they were sent") {
		t.Errorf("MIGRATE = %s, %v, want an error that tells of the write", r, err)
	}
	c.Want("GET k", `"after"`)
}

// TestUnsupportedRedisCommands: commands that make no sense for a Raft group are refused with
// advice.
func TestUnsupportedRedisCommands(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--enable-module-command", "yes").dial(t)
	c.Contains("MODULE LIST", "ReJSON", "bf")
	c.Contains("MODULE LOAD x.so", "(error) ERR there are no modules", "FUNCTION LOAD")
	c.Want("FAILOVER", "(error) ERR FAILOVER requires connected replicas.")
	c.Want("FAILOVER ABORT", "(error) ERR No failover in progress.")
	c.Want(`RESTORE-ASKING a 0 "\x00\xc0\x05\x0a\x00\x63\x2f\x5f\x66\x83\x2f\xb3\x51"`, "OK")
	c.Want("GET a", `"5"`)
	c.Want(`RESTORE-ASKING a 0 x`, "(error) BUSYKEY Target key name already exists.")
}

// TestErrorsThatClientsCompare: some libraries know these errors by their whole text, or by its
// beginning.
func TestErrorsThatClientsCompare(t *testing.T) {
	c := startNode(t, "--enable-module-command", "no").dial(t)
	c.Contains("MODULE LOAD x.so", "(error) ERR MODULE command not allowed.")
	c.Want("SET k v", "OK")
	gone := newPrimary(t)
	gone.Close()
	c.Want("MIGRATE "+strings.Replace(gone.Addr().String(), ":", " ", 1)+" k 0 100",
		"(error) IOERR error or timeout writing to target instance")
}
