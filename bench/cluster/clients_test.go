package main

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/wire"
)

// node is a server that answers as a function says, and counts its answers.
type node struct {
	t      *testing.T
	addr   string
	answer func(n int, request []string) string // answers the n-th request; "" closes the connection

	mu       sync.Mutex // guards what follows
	requests map[string]int
	keys     map[string]bool
	values   map[string]bool
}

func serve(t *testing.T, answer func(n int, request []string) string) *node {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	s := &node{t: t, addr: l.Addr().String(), answer: answer, requests: map[string]int{}, keys: map[string]bool{},
		values: map[string]bool{}}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { c.Close() })
			go s.session(c)
		}
	}()
	return s
}

func (s *node) session(c net.Conn) {
	defer c.Close()
	in := wire.New(c)
	for {
		r, err := in.Read() // wire has no function for commands, but a command is an array like some replies
		if err != nil {
			return
		}
		var words []string
		for _, e := range r.Elems {
			words = append(words, e.Text)
		}
		reply := s.answer(s.note(words), words)
		if reply == "" {
			return
		}
		for part := range slices.Chunk([]byte(reply), 100) { // a longer reply arrives in pieces
			c.Write(part)
		}
	}
}

// note counts the request among those of its name.
func (s *node) note(words []string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests[words[0]]++
	if words[0] != "WAIT" {
		s.keys[words[1]] = true
	}
	if words[0] == "SET" {
		s.values[words[2]] = true
	}
	return s.requests[words[0]]
}

// each runs the test for every generator of this system, and for clients that share connections.
func each(t *testing.T, test func(t *testing.T, by string, conns int)) {
	for _, name := range generators() {
		t.Run(name, func(t *testing.T) { test(t, name, 0) })
		if name != byGoroutines {
			t.Run(name+" shared", func(t *testing.T) { test(t, name, 3) })
		}
	}
}

// TestGenerators checks that all generators send the same requests, and count answers and refusals
// as the server does.
func TestGenerators(t *testing.T) {
	value := strings.Repeat("v", valueBytes)
	for _, c := range []struct {
		name        string
		write, wait bool
		answer      func(n int, request []string) string
		every       int // request that is refused
		why         string
	}{
		{"reads", false, false, func(n int, _ []string) string {
			if n%7 == 0 {
				return "$-1\r\n"
			}
			return fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
		}, 7, "a key that was written is not there"},
		{"writes", true, false, func(n int, _ []string) string {
			if n%5 == 0 {
				return "-NOQUORUM not applied\r\n"
			}
			return "+OK\r\n"
		}, 5, "NOQUORUM not applied"},
		{"writes that wait", true, true, func(n int, request []string) string {
			if request[0] == "SET" {
				return "+OK\r\n"
			}
			return fmt.Sprintf(":%d\r\n", min(n%3, 1))
		}, 3, "WAIT: no replica in time"},
	} {
		t.Run(c.name, func(t *testing.T) {
			each(t, func(t *testing.T, by string, conns int) {
				const clients, keys = 7, 50
				name := map[bool]string{true: "SET", false: "GET"}[c.write]
				var s *node
				var r result
				sent := 0
				// on a busy machine the first may pass without a request
				for seconds := 100 * time.Millisecond; sent < clients && seconds < time.Minute; seconds *= 4 {
					s = serve(t, c.answer)
					j := job{write: c.write, addr: s.addr, clients: clients, keys: keys, conns: conns, generator: by, seconds: seconds}
					var err error
					if r, err = (generator{job: j, wait: c.wait}).run(); err != nil {
						t.Fatal(err)
					}
					s.mu.Lock()
					sent = s.requests[name]
					s.mu.Unlock()
				}
				s.mu.Lock()
				defer s.mu.Unlock()
				if r.Requests+r.Failed != sent || r.Failed != sent/c.every || sent < clients {
					t.Errorf("%d answered and %d refused of %d, want %d refused", r.Requests, r.Failed, sent, sent/c.every)
				}
				if waits := s.requests["WAIT"]; c.wait && waits != sent {
					t.Errorf("%d WAIT behind %d SET", waits, sent)
				}
				if r.Why != c.why {
					t.Errorf("refused with %q, want %q", r.Why, c.why)
				}
				for key := range s.keys {
					var n int
					if _, err := fmt.Sscanf(key, "k%08d", &n); err != nil || len(key) != keyBytes || n < 0 || n >= keys {
						t.Errorf("a key is %q", key)
					}
				}
				for v := range s.values {
					if len(v) != valueBytes {
						t.Errorf("a value has %d bytes", len(v))
					}
				}
				if want := keys / 2; sent > 20*keys && len(s.keys) < want {
					t.Errorf("%d requests for %d keys, want at least %d of %d", sent, len(s.keys), want, keys)
				}
				if r.Seconds < 0.1 || r.P50 <= 0 || r.P99 < r.P50 {
					t.Errorf("%+v", r)
				}
			})
		})
	}
}

// TestGeneratorFails checks that a broken connection is an error, and not taken for a slow server.
func TestGeneratorFails(t *testing.T) {
	silent := make(chan struct{})
	defer close(silent)
	for _, c := range []struct {
		name   string
		answer func(n int, request []string) string
	}{
		{"hangs up", func(n int, _ []string) string {
			if n > 2 { // so one of three clients has no reply at all, however slow the machine
				return ""
			}
			return "+OK\r\n"
		}},
		{"says nothing", func(n int, _ []string) string {
			if n > 2 { // so one of three clients has no reply at all, however slow the machine
				<-silent
			}
			return "+OK\r\n"
		}},
		{"talks rubbish", func(int, []string) string { return "HTTP/1.1 200\r\n" }},
	} {
		t.Run(c.name, func(t *testing.T) {
			each(t, func(t *testing.T, by string, conns int) {
				s := serve(t, c.answer)
				j := job{write: true, addr: s.addr, clients: 3, keys: 10, conns: conns, generator: by, seconds: 50 * time.Millisecond}
				if r, err := (generator{job: j, drainTimeout: 50 * time.Millisecond}).run(); err == nil {
					t.Errorf("no error, but %+v", r)
				}
			})
		})
	}
}

// TestGeneratorNobodyListens checks that no generator starts without a server.
func TestGeneratorNobodyListens(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	l.Close()
	each(t, func(t *testing.T, by string, conns int) {
		if r, err := (generator{job: job{addr: addr, clients: 1, keys: 1, conns: conns, generator: by}}).run(); err == nil {
			t.Errorf("no error, but %+v", r)
		}
	})
}
