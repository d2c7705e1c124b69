package wire

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnet"
)

// waitMax limits what takes a moment on an idle machine.
const waitMax = time.Minute

// DialFor is [Dial] on the network of a test, which may be simulated: see [simnet.Run].
func DialFor(t testing.TB, addr string, within time.Duration) (*Conn, error) {
	c, err := simnet.Dial(t, addr, within)
	if err != nil {
		return nil, err
	}
	return New(c), nil
}

// MustDial is [DialFor] for a connection that lasts until the end of the test.
func MustDial(t testing.TB, addr string) *Conn {
	t.Helper()
	c, err := DialFor(t, addr, waitMax)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// Ask renews the deadline, sends a command and returns its reply, which may be an error reply. An
// error of the connection fails the test.
func (c *Conn) Ask(t testing.TB, args ...string) Reply {
	t.Helper()
	c.Deadline(time.Now().Add(waitMax))
	r, err := c.Do(args...)
	if err != nil && r.Err() == nil {
		t.Fatalf("%.100q: %v", args, err)
	}
	return r
}

// MustDo is [Conn.Ask] for a command that must succeed.
func (c *Conn) MustDo(t testing.TB, args ...string) Reply {
	t.Helper()
	r := c.Ask(t, args...)
	if r.Err() != nil {
		t.Fatalf("%.100q = %s", args, r)
	}
	return r
}
