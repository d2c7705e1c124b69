// Package talk has the clients that the tests of the packages server and clients use to talk to a
// node in their own process. Any error fails the test.
package talk

import (
	"bytes"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/corpus"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

// Timeout is the time after which an operation is considered hung. It is generous because the
// machine may be busy.
const Timeout = time.Minute

// ConnTimeout limits everything that a test does with one connection. Under the race detector that
// may be minutes of work.
const ConnTimeout = 5 * Timeout

// Configure returns the configuration of a node with its own directory and port. options are as on
// the command line; the first may be a file.
func Configure(t *testing.T, options ...string) (set *conf.Set, address string) {
	t.Helper()
	port := process.MustPort(t)
	var args []string
	if len(options) > 0 && !strings.HasPrefix(options[0], "--") {
		args, options = options[:1:1], options[1:]
	}
	args = append(args, "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", t.TempDir(), "--enable-debug-command", "yes")
	args = append(args, options...)
	set, _, err := conf.Load(args, strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	return set, net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}

// Client prints replies as redis-cli does.
type Client struct {
	T *testing.T
	corpus.Executor
}

// Dial connects until the end of the test, and deletes all keys.
func Dial(t *testing.T, address string) *Client {
	t.Helper()
	c, err := corpus.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &Client{t, c}
}

// Run sends a command line, quoted as for redis-cli, and returns the reply.
func (c *Client) Run(line string) string {
	c.T.Helper()
	args, err := conf.SplitArgs(line)
	if err != nil {
		c.T.Fatal(err)
	}
	got, err := c.Do(args)
	if err != nil {
		c.T.Fatalf("%s: %v", line, err)
	}
	return got
}

// Want fails unless the reply is as expected.
func (c *Client) Want(line, want string) {
	c.T.Helper()
	if got := c.Run(line); got != want {
		c.T.Errorf("%s = %s, want %s", line, got, want)
	}
}

// Contains fails unless every part is in the reply.
func (c *Client) Contains(line string, parts ...string) {
	c.T.Helper()
	got := strings.ReplaceAll(c.Run(line), `\r\n`, "\r\n")
	for _, p := range parts {
		if !strings.Contains(got, p) {
			c.T.Errorf("%s = %s, want %q in it", line, got, p)
		}
	}
}

// Field returns a numeric field of INFO.
func (c *Client) Field(section, name string) int64 {
	c.T.Helper()
	_, rest, found := strings.Cut(c.Run("INFO "+section), `\r\n`+name+":")
	value, _, _ := strings.Cut(rest, `\r\n`)
	n, err := strconv.ParseInt(value, 10, 64)
	if !found || err != nil {
		c.T.Fatalf("INFO %s has no number %s: %v", section, name, err)
	}
	return n
}

// Wire sends without waiting for replies.
type Wire struct {
	T *testing.T
	*wire.Conn
}

// DialWire connects until the end of the test.
func DialWire(t *testing.T, address string) *Wire {
	t.Helper()
	c := wire.MustDial(t, address)
	c.Deadline(time.Now().Add(ConnTimeout))
	return &Wire{t, c}
}

func (c *Wire) Send(args ...string) {
	c.T.Helper()
	c.Append(args...)
	if err := c.Flush(); err != nil {
		c.T.Fatal(err)
	}
}

// Want reads one reply, printed as its kind and its text.
func (c *Wire) Want(want string) {
	c.T.Helper()
	r, err := c.Read()
	if err != nil {
		c.T.Fatal(err)
	}
	if got := string(r.Kind) + " " + r.Text; got != want {
		c.T.Errorf("reply %s, want %s", got, want)
	}
}

// Next reads one reply or message, and returns its words joined by spaces.
func (c *Wire) Next() string {
	c.T.Helper()
	r, err := c.Read()
	if err != nil {
		c.T.Fatal(err)
	}
	if len(r.Elems) == 0 {
		return string(r.Kind) + " " + r.Text
	}
	words := []string{string(r.Kind)}
	for _, e := range r.Elems {
		if e.Kind == ':' {
			e.Text = strconv.FormatInt(e.Int, 10)
		}
		words = append(words, e.Text)
	}
	return strings.Join(words, " ")
}

// Expect fails unless these are the next replies or messages.
func (c *Wire) Expect(want ...string) {
	c.T.Helper()
	for _, w := range want {
		if got := c.Next(); got != w {
			c.T.Fatalf("got %q, want %q", got, w)
		}
	}
}

// Until polls until the condition holds.
func Until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick, end := time.NewTicker(5*time.Millisecond), time.After(Timeout)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-end:
			t.Fatalf("waited in vain: %s", what)
		}
	}
}

// Plain returns all texts in a reply, without type marks.
func Plain(r wire.Reply) string {
	words := []string{r.Text}
	for _, e := range r.Elems {
		words = append(words, Plain(e))
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

func (c *Wire) ExpectPlain(want string) {
	c.T.Helper()
	r, err := c.Read()
	if err != nil {
		c.T.Fatal(err)
	}
	if got := Plain(r); got != want {
		c.T.Errorf("got %q, want %q", got, want)
	}
}

// Log collects a log that a test reads while it is written.
type Log struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (b *Log) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.all.Write(p)
}

func (b *Log) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.all.String()
}
