package client

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
)

// sending is a connection on which a node sends b and hangs up.
func sending(b []byte) *Conn {
	near, far := net.Pipe()
	go func() {
		_, _ = far.Write(b)
		far.Close()
	}()
	return NewConn(near)
}

func TestReceive(t *testing.T) {
	long := strings.Repeat("x", preallocMax+1)
	for _, c := range []struct {
		wire, want string
		err        error
	}{
		{"+OK\r\n", "{OK [] false false}", nil},
		{":12\r\n", "{12 [] false false}", nil},
		{"$-1\r\n", "{ [] true false}", nil},
		{"$3\r\na\r\n\r\n", "{a\r\n [] false false}", nil},
		{"$" + fmt.Sprint(len(long)) + "\r\n" + long + "\r\n", "{" + long + " [] false false}", nil},
		{"*2\r\n-ERR x\r\n*1\r\n+y\r\n", "{ [{ERR x [] false true} { [{y [] false false}] false false}] false false}", nil},
		{"-ERR x\r\n", "{ [] false false}", ErrorReply("ERR x")},
		{"", "{ [] false false}", io.EOF},
		{"$3\r\na", "{ [] false false}", io.EOF},
		{"$999999999999\r\n", "{ [] false false}", ErrReply},
		{"*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n+x\r\n", "{ [] false false}", ErrReply},
		{"?\r\n", "{ [] false false}", ErrReply},
	} {
		conn := sending([]byte(c.wire))
		r, err := conn.Receive()
		if got := fmt.Sprint(r); got != c.want || err != c.err {
			t.Errorf("%.40q: %.60s, %v; want %.60s, %v", c.wire, got, err, c.want, c.err)
		}
		conn.Close()
	}
}

// FuzzReceive: a client reads any answer, or gives up.
func FuzzReceive(f *testing.F) {
	for _, s := range []string{"+OK\r\n", "-ERR x\r\n", ":12\r\n", "$-1\r\n", "$3\r\nabc\r\n", "*2\r\n*1\r\n:1\r\n+x\r\n", "*-1\r\n",
		"$99999999999\r\n", "*99999\r\n", "\r\n", "?"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		conn := sending(b)
		defer conn.Close()
		if r, err := conn.Receive(); err != nil && r.Text != "" {
			t.Errorf("%q: the reply %v beside the error %v", b, r, err)
		}
	})
}
