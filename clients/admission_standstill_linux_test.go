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
			<-time.After(stay + stay/5)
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
