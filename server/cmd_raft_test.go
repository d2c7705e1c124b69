package server

import (
	"bytes"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// TestAddedAtAnothersAddress: a member is removed for a new node at its address only if it is
// certainly gone from there.
func TestAddedAtAnothersAddress(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	add := func(m sm.Member) string {
		return c.Run("RAFT ADD " + members.FormatID(m.NodeID) + " " + m.RaftAddress + " " + m.ClientAddress)
	}
	const reached = "is reached at that address"
	for i, x := range []struct {
		what      string
		answer    func(old, added uint64) []byte // of the listener there; nil is none
		sentHello bool                           // the old member has sent a hello recently
		want      string
	}{
		{"full", replying("-ERR max number of clients reached\r\n"), false, reached},
		{"of another password", replying("-NOAUTH Authentication required.\r\n"), false, reached},
		{"paused", replying(""), false, reached},
		{"there", func(old, _ uint64) []byte { return helloOf(old) }, false, reached},
		{"moved", func(_, added uint64) []byte { return helloOf(added) }, true, "was there a moment ago"},
		{"started again", nil, true, "was there a moment ago"},
		{"replaced", func(_, added uint64) []byte { return helloOf(added) }, false, "OK"},
		{"gone", nil, false, "OK"},
	} {
		old, added := uint64(10+2*i), uint64(11+2*i)
		var answer []byte
		if x.answer != nil {
			answer = x.answer(old, added)
		}
		m := sm.Member{NodeID: old, RaftAddress: "127.0.0.1:1", ClientAddress: startFixedReplyServer(t, answer)}
		m.RaftAddress = m.ClientAddress
		if got := add(m); got != "OK" {
			t.Fatalf("%s: the old member is added with %q", x.what, got)
		}
		if x.sentHello {
			c.Run(fmt.Sprintf("RAFT HELLO %d %d %s %s", n.replica.Cluster(), old, m.RaftAddress, m.ClientAddress))
		}
		m.NodeID = added
		got := add(m)
		membership := n.replica.Membership()
		if _, stays := membership.Role(old); !strings.Contains(got, x.want) || stays != (x.want != "OK") {
			t.Errorf("%s: a new node is answered %q, the old member stays: %v; want %q", x.what, got, stays, x.want)
		}
	}
}

func replying(text string) func(_, _ uint64) []byte {
	return func(_, _ uint64) []byte { return []byte(text) }
}

func helloOf(node uint64) []byte {
	return (&members.HelloReply{State: "member", NodeID: node}).Value().Append(nil, resp.RESP2)
}

// startFixedReplyServer returns an address that gives every client the same reply: none if answer
// is empty, and no connection if it is nil.
func startFixedReplyServer(t *testing.T, answer []byte) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if answer == nil {
		l.Close()
		return l.Addr().String()
	}
	t.Cleanup(func() { l.Close() })
	if len(answer) > 0 {
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go answerEach(c, answer)
			}
		}()
	}
	return l.Addr().String()
}

// answerEach gives the same reply to every request on a connection, except to a login with the
// members' key, which it does not know.
func answerEach(c net.Conn, answer []byte) {
	defer c.Close()
	request := make([]byte, 4096)
	for {
		n, err := c.Read(request)
		if err != nil {
			return
		}
		if bytes.Contains(request[:n], []byte("AUTH")) {
			c.Write([]byte("-WRONGPASS invalid username-password pair or user is disabled.\r\n"))
			continue
		}
		c.Write(answer)
	}
}
