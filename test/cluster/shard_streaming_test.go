package cluster

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// The shard is slow enough that the client always has a write in flight, so its round gets old.
func TestClientThatStreamsAndClosesAbandonsNothing(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "1500",
		"--write-timeout", "600000")
	r.must(two.Stop(endMax))
	two.Prefix = "env REDOUBT_TEST_SYNC_DELAY=100ms"
	r.must(two.Start())
	r.untilContains(one, "OK", "SET", "{b}last", "old")
	conn, err := net.Dial("tcp", one.Addr())
	r.must(err)
	defer conn.Close()
	c, writer, sent := r.dial(one), talk.New(t, conn), 0
	for start := time.Now(); time.Since(start) < 2*time.Second; sent++ {
		writer.Send("SET", fmt.Sprint("{b}", sent), "v")
		c.Match("BLPOP {a}pause 0.005", "nil")
	}
	writer.Append("SET", "{b}page", strings.Repeat("x", 512<<10)) // fills the round
	writer.Send("SET", "{b}last", "new")
	r.must(conn.(*net.TCPConn).CloseWrite())
	for range sent + 2 {
		writer.Match("", "OK")
	}
	c.Want("GET {b}last", `"new"`)
}
