package clients

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// standStill blocks all loops until the result is called.
func (n *testNode) standStill() (resume func()) {
	var blocked sync.WaitGroup
	resumed := make(chan struct{})
	for _, l := range n.loops {
		blocked.Add(1)
		l.post(func() {
			blocked.Done()
			<-resumed
		})
	}
	blocked.Wait()
	return sync.OnceFunc(func() { close(resumed) })
}

func outlast(stay time.Duration) { <-time.After(stay + 100*time.Millisecond) }

func TestWritesThatWereAbandonedInAStandstill(t *testing.T) {
	const (
		stay       = 500 * time.Millisecond
		store      = "--drop-abandoned-after 500"
		cache      = store + " --maxmemory 100mb --maxmemory-policy allkeys-lru"
		balanced   = "PROXY TCP4 10.0.0.9 10.0.0.1 1234 6379\r\n"
		setAndRead = "GET KEY; SET KEY 5"
	)
	// The key has the value 1 before. A client ends its connection at once, or after it has waited.
	cases := []struct {
		header, pipeline, end  string
		waits                  bool
		wantInCache, wantStore string
	}{
		{"", "SET KEY 5", "close", true, "", "1"},
		{"", setAndRead, "close", true, "", "1"},
		{"", "MULTI; SET KEY 5; EXEC", "close", true, "", "1"},
		{"", "SET KEY " + strings.Repeat("5", 30_000), "close", true, "", "1"},
		{"", "SET KEY 5; INCR KEY", "close", true, "6", "1"},
		{"", "DEL KEY", "close", true, "", "1"},
		{"", "CLIENT REPLY OFF; INCR KEY", "close", true, "2", "2"},
		{"", "SET KEY 5", "close", false, "5", "5"},
		{"", "SET KEY 5", "reset", false, "5", "5"},
		{"", "SET KEY 5", "stay", true, "5", "5"},
		{balanced, "SET KEY 5", "reset", true, "", "1"},
		{balanced, setAndRead, "reset", true, "", "1"},
		{balanced, "SET KEY 5", "close", false, "5", "5"},
		{balanced, "DEL KEY", "reset", false, "", ""},
		{balanced, "INCR KEY", "reset", false, "2", "2"},
		{balanced, "GET KEY; INCR KEY", "reset", false, "2", "2"},
		{balanced, "SET KEY 5; INCR KEY", "reset", false, "6", "6"},
		{balanced, "MULTI; SET KEY 5; APPEND KEY 0; EXEC", "reset", false, "50", "50"},
		{balanced, "INCR KEY", "close", true, "2", "1"},
	}
	for _, options := range []string{cache, store, ""} {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			n := startNode(t, strings.Fields(options)...)
			admin, conns := n.dial(t), make([]*net.TCPConn, len(cases))
			for i, c := range cases {
				conn, err := net.Dial("tcp", n.addr)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				fmt.Fprint(conn, c.header)
				talk.New(t, conn).Want(fmt.Sprint("SET k", i, " 1"), "OK")
				conns[i] = conn.(*net.TCPConn)
			}
			end := func(i int) {
				if cases[i].end == "reset" {
					_ = conns[i].SetLinger(0)
				}
				if cases[i].end != "stay" {
					conns[i].Close()
				}
			}
			resume := n.standStill()
			defer resume()
			for i, c := range cases {
				fmt.Fprint(conns[i], strings.NewReplacer("KEY", fmt.Sprint("k", i), "; ", "\r\n").Replace(c.pipeline), "\r\n")
				if !c.waits {
					end(i)
				}
			}
			outlast(stay)
			for i := range cases {
				end(i)
			}
			resume()
			process.Await(t, "the sessions have ended", func() bool { return n.clients.Len() == 2 })
			admin.Want("SET later 1", "OK")
			for i, c := range cases {
				want := map[string]string{cache: c.wantInCache, store: c.wantStore}[options]
				process.Eventually(t, func() error {
					got := admin.Ask(t, "GET", fmt.Sprint("k", i)).Text
					if options == "" && got == "1" || options != "" && got != want {
						return fmt.Errorf("%.40q, %s: the key is %.10q", c.header+c.pipeline, c.end, got)
					}
					return nil
				})
			}
			admin.Contains("INFO clients", "overloaded:0")
		})
	}
}

func TestCacheDropsAStoreBehindAWriteInFlight(t *testing.T) {
	t.Parallel()
	n := startNode(t, strings.Fields("--drop-abandoned-after 100 --maxmemory 100mb --maxmemory-policy allkeys-lru")...)
	admin := n.dial(t)
	conn, err := net.Dial("tcp", n.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "PROXY TCP4 10.0.0.9 10.0.0.1 1234 6379\r\n")
	talk.New(t, conn).Want("SET k 1", "OK")
	process.Await(t, "nothing is in flight", func() bool { return n.admission.inFlight.Bytes() == 0 })

	n.machine.RLock()
	allowApply := sync.OnceFunc(n.machine.RUnlock)
	defer allowApply()
	fmt.Fprint(conn, "INCR earlier\r\n")
	process.Await(t, "a write is in flight", func() bool { return n.admission.inFlight.Bytes() > 0 })
	resume := n.standStill()
	defer resume()
	fmt.Fprint(conn, "SET k old\r\n")
	outlast(100 * time.Millisecond)
	_ = conn.(*net.TCPConn).SetLinger(0)
	conn.Close()
	reads := n.stats.SocketReads.Load()
	resume()
	process.Await(t, "the store is read", func() bool { return n.stats.SocketReads.Load() > reads })
	allowApply()

	process.Await(t, "the session has ended", func() bool { return n.clients.Len() == 1 })
	if got := admin.Ask(t, "INCR", "earlier").Int; got != 2 {
		t.Errorf("the counter is %d, want 2", got)
	}
	process.Await(t, "the key is evicted", func() bool { return admin.Ask(t, "GET", "k").Text == "" })
}
