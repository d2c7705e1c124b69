// Package talk has the client with which tests assert replies, and helpers for a node in the test's
// own process. Any error fails the test.
package talk

import (
	"bytes"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/dial"
	"github.com/redoubt-db/redoubt/test/corpus"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// Timeout is the time after which an operation is considered hung. It is generous because the
// machine may be busy.
const Timeout = time.Minute

// ConnTimeout limits what a test does with a connection after dialing, or after a command line.
// Under the race detector that may be minutes of work.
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

// Network returns the network for a node in the test's process. It is nil, which means the real
// network, unless the test runs in [simnet.Run].
func Network(t testing.TB) dial.Network {
	if p := simnet.Of(t); p != nil {
		return p
	}
	return nil
}

// Clock returns a replacement for the clocks that a node reads from the kernel, which a bubble does
// not simulate. It is nil, which means the kernel's, unless the test runs in [simnet.Run].
func Clock(t testing.TB) func() time.Duration {
	if simnet.Of(t) == nil {
		return nil
	}
	boot := time.Now().Add(-time.Hour)
	return func() time.Duration { return time.Since(boot) }
}

// Client is a connection of a test. Its command lines are quoted as for redis-cli.
type Client struct {
	T *testing.T
	*wire.Conn
}

// Dial connects until the end of the test. It sends nothing.
func Dial(t *testing.T, address string) *Client {
	t.Helper()
	c := wire.MustDial(t, address)
	c.Deadline(time.Now().Add(ConnTimeout))
	return &Client{t, c}
}

// New returns a client on an existing connection.
func New(t *testing.T, conn net.Conn) *Client { return &Client{t, wire.New(conn)} }

// Run sends a command line, and returns the reply as redis-cli prints it.
func (c *Client) Run(line string) string {
	c.T.Helper()
	c.sendLine(line)
	r, err := c.Read()
	if err != nil {
		c.T.Fatalf("%.200s: %v", line, err)
	}
	return corpus.Print(r)
}

func (c *Client) sendLine(line string) {
	c.T.Helper()
	args, err := conf.SplitArgs(line)
	if err != nil {
		c.T.Fatalf("%.200s: %v", line, err)
	}
	c.Deadline(time.Now().Add(ConnTimeout))
	c.Send(args...)
}

// Want fails unless the reply is as expected.
func (c *Client) Want(line, want string) {
	c.T.Helper()
	if got := c.Run(line); got != want {
		c.T.Errorf("%.200s = %s, want %s", line, got, want)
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

// Match takes pairs of a command line and a regular expression for its whole reply, as [Flat]
// prints it. An empty line only reads, and an empty expression only sends.
func (c *Client) Match(pairs ...string) {
	c.T.Helper()
	for ; len(pairs) > 0; pairs = pairs[2:] {
		line, want := pairs[0], pairs[1]
		if line != "" {
			c.sendLine(line)
		}
		if want == "" {
			continue
		}
		reply, err := c.Read()
		if got := Flat(reply); err != nil || !regexp.MustCompile("(?s)^(?:"+want+")$").MatchString(got) {
			c.T.Fatalf("%s = %s, %v; want %s", line, got, err, want)
		}
	}
}

// Flat prints a reply on one line, with arrays in angle brackets.
func Flat(r wire.Reply) string {
	var words []string
	for _, e := range r.Elems {
		words = append(words, Flat(e))
	}
	switch {
	case r.Nil:
		return "nil"
	case r.Kind == ':':
		return strconv.FormatInt(r.Int, 10)
	case r.Kind == '*':
		return "<" + strings.Join(words, " ") + ">"
	}
	return r.Text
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

// Send does not wait for the reply.
func (c *Client) Send(args ...string) {
	c.T.Helper()
	c.Append(args...)
	if err := c.Flush(); err != nil {
		c.T.Fatal(err)
	}
}

// Next reads one reply or message, and returns its words joined by spaces.
func (c *Client) Next() string {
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
func (c *Client) Expect(want ...string) {
	c.T.Helper()
	for _, w := range want {
		if got := c.Next(); got != w {
			c.T.Fatalf("got %q, want %q", got, w)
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

func (c *Client) ExpectPlain(want string) {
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
