package client

import (
	"net"
	"testing"
	"time"
)

// deadlineRecorder notes whether writes have a deadline.
type deadlineRecorder struct {
	net.Conn
	hasDeadline bool
}

func (c *deadlineRecorder) SetDeadline(at time.Time) error {
	c.hasDeadline = !at.IsZero()
	return c.Conn.SetDeadline(at)
}

// A pipe may run for hours after the AUTH that has set a deadline.
func TestPipeOutlastsDeadlineOfLogin(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	conn := &deadlineRecorder{Conn: near}
	if err := conn.SetDeadline(time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	if NewConn(conn).Pipe(); conn.hasDeadline {
		t.Error("the writes of the pipe have the deadline of an earlier command")
	}
}
