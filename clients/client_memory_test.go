package clients

import (
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestClientsAreEvicted: a client is closed for any kind of memory that it accumulates, and a small
// client is not.
func TestClientsAreEvicted(t *testing.T) {
	n := startNode(t, "--maxmemory-clients", "3mb")
	c := n.dial(t)
	c.Want("CLIENT NO-EVICT on", "OK")
	c.Contains("CONFIG GET maxmemory-clients", "3145728")
	large := strings.Repeat("v", 1<<20)
	c.Want("SET large "+large, "OK")
	evicted := 0
	gone := func(t *testing.T) {
		t.Helper()
		evicted++
		process.Await(t, "evicted_clients grows by one", func() bool {
			return strings.Contains(c.Run("INFO stats"), fmt.Sprintf("evicted_clients:%d", evicted))
		})
		process.Await(t, "nothing is counted of it", func() bool { return n.Count().MemoryBytes < 1<<20 })
	}
	for name, pile := range map[string]func(t *testing.T, client net.Conn){
		"an unfinished command": func(t *testing.T, client net.Conn) {
			fmt.Fprintf(client, "*2\r\n$4000000\r\n%s", strings.Repeat("v", 3500000))
		},
		"a whole command": func(t *testing.T, client net.Conn) {
			fmt.Fprintf(client, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4000000\r\n%s\r\n", strings.Repeat("v", 4000000))
		},
		"replies not taken": func(t *testing.T, client net.Conn) { client.Write([]byte(strings.Repeat("GET large\r\n", 20))) },
		"queued commands": func(t *testing.T, client net.Conn) {
			client.Write([]byte("MULTI\r\n" + strings.Repeat("SET k "+large[:50000]+"\r\n", 70)))
		},
		"watched keys": func(t *testing.T, client net.Conn) {
			for i := range 80 {
				client.Write([]byte("WATCH " + large[:40000] + strconv.Itoa(i) + "\r\n"))
			}
		},
		"channels": func(t *testing.T, client net.Conn) {
			for i := range 80 {
				client.Write([]byte("SUBSCRIBE " + large[:40000] + strconv.Itoa(i) + "\r\n"))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			client, err := net.Dial("tcp", n.addr)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			pile(t, client)
			gone(t)
		})
	}
	c.Want("GET k", "(nil)")
	c.Want("CONFIG RESETSTAT", "OK")
	c.Contains("INFO stats", "evicted_clients:0\r\n")
}

// TestEvictionOrder: a smaller limit closes the largest clients first, and no more than necessary;
// NO-EVICT clients stay.
func TestEvictionOrder(t *testing.T) {
	n := startNode(t, "--maxmemory", "100mb")
	c := n.dial(t)
	hold := func(name string, bytes int) {
		client, err := net.Dial("tcp", n.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		fmt.Fprintf(client, "CLIENT SETNAME %s\r\n*2\r\n$%d\r\n%s", name, bytes, strings.Repeat("v", bytes))
		line := regexp.MustCompile(fmt.Sprintf(`name=%s age=\d+ idle=\d+ flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 watch=0 `+
			`qbuf=%d `,
			name, bytes+len(fmt.Sprintf("*2\r\n$%d\r\n", bytes))))
		process.Await(t, name+" is there", func() bool { return line.MatchString(c.Run("CLIENT LIST")) })
	}
	hold("small", 100<<10)
	hold("large1", 3<<20)
	hold("middle", 1<<20)
	hold("large2", 3<<20)
	names := func() (names []string) {
		for _, name := range []string{"small", "middle", "large1", "large2"} {
			if strings.Contains(c.Run("CLIENT LIST"), "name="+name) {
				names = append(names, name)
			}
		}
		return names
	}
	for _, step := range []struct{ limit, left string }{
		{"7%", "[small middle large2]"}, // the one that entered its class first
		{"10%", "[small middle large2]"},
		{"4mb", "[small middle]"},
		{"1mb", "[small]"},
		{"1", "[small]"}, // 128 KB is the minimum
		{"0", "[small]"},
	} {
		if step.limit == "1" {
			c.Contains("DEBUG CLIENT-EVICTION", "bucket     131072 -     262143: tot-mem:", "clients: 1")
			break
		}
		c.Want("CONFIG SET maxmemory-clients "+step.limit, "OK")
		if got := fmt.Sprint(names()); got != step.left {
			t.Errorf("maxmemory-clients %s leaves %s, want %s", step.limit, got, step.left)
		}
	}
	c.Contains("INFO stats", "evicted_clients:3\r\n")
}

// TestNoEvict: a NO-EVICT client is counted but not closed, until it turns the flag off.
func TestNoEvict(t *testing.T) {
	n := startNode(t, "--maxmemory-clients", "200kb")
	c, spared := n.dial(t), n.dial(t)
	c.Want("CLIENT NO-EVICT on", "OK")
	spared.Send("CLIENT", "NO-EVICT", "on")
	spared.Expect("+ OK")
	spared.Send("MULTI")
	spared.Expect("+ OK")
	spared.Send("SET", "k", strings.Repeat("v", 300<<10))
	spared.Expect("+ QUEUED")
	process.Await(t, "its memory is known", func() bool { return n.Count().MemoryBytes > 200<<10 })
	other, err := net.Dial("tcp", n.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	other.SetReadDeadline(time.Now().Add(talk.Timeout))
	if _, err := other.Read(make([]byte, 1)); err == nil {
		t.Error("a client that may be closed stays while one that may not takes it all")
	}
	c.Contains("CLIENT LIST", "flags=xe")
	spared.Match("EXEC", "<.+>")
	process.Await(t, "its memory is free", func() bool { return n.Count().MemoryBytes < 100<<10 })
}

// TestClientsThatReadNothing: without maxmemory-clients they are closed before they take the node's
// memory. One of them stays, and so do small clients.
func TestClientsThatReadNothing(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	if got, want := *fieldOf[int64](&n.clientMemory, "limitBytes"), n.memoryLimitBytes/4; got != want {
		t.Errorf("clients may take %d bytes, want %d", got, want)
	}
	c.Want("SETRANGE big 999999 x", "(integer) 1000000")
	n.clientMemory.SetLimit(0, 1<<20)
	for range 4 {
		deaf := n.dial(t)
		for range 40 {
			deaf.Append("GET", "big")
		}
		deaf.Send("PING")
	}
	process.Await(t, "three are closed", func() bool { return c.Field("stats", "evicted_clients") >= 3 })
	if got := c.Field("clients", "connected_clients"); got != 2 {
		t.Errorf("%d clients are left, want 2", got)
	}
}
