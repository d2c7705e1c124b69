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

// TestAddedAtAnothersAddress: a member is removed for a new node at its address only if it is surely gone from there.
func TestAddedAtAnothersAddress(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	add := func(m sm.Member) string {
		return c.Say("RAFT ADD " + members.FormatID(m.Node) + " " + m.Raft + " " + m.Client)
	}
	const reached = "is reached at that address"
	for i, x := range []struct {
		what   string
		answer func(old, young uint64) []byte // of the listener there; nil is none
		heard  bool                           // the old member has introduced itself lately
		want   string
	}{
		{"full", says("-ERR max number of clients reached\r\n"), false, reached},
		{"of another password", says("-NOAUTH Authentication required.\r\n"), false, reached},
		{"paused", says(""), false, reached},
		{"there", func(old, _ uint64) []byte { return helloOf(old) }, false, reached},
		{"moved", func(_, young uint64) []byte { return helloOf(young) }, true, "was there a moment ago"},
		{"started again", nil, true, "was there a moment ago"},
		{"replaced", func(_, young uint64) []byte { return helloOf(young) }, false, "OK"},
		{"gone", nil, false, "OK"},
	} {
		old, young := uint64(10+2*i), uint64(11+2*i)
		var answer []byte
		if x.answer != nil {
			answer = x.answer(old, young)
		}
		m := sm.Member{Node: old, Raft: "127.0.0.1:1", Client: answering(t, answer)}
		m.Raft = m.Client
		if got := add(m); got != "OK" {
			t.Fatalf("%s: the old member is added with %q", x.what, got)
		}
		if x.heard {
			c.Say(fmt.Sprintf("RAFT HELLO %d %d %s %s", n.replica.Cluster(), old, m.Raft, m.Client))
		}
		m.Node = young
		got := add(m)
		membership := n.replica.Membership()
		if _, stays := membership.Role(old); !strings.Contains(got, x.want) || stays != (x.want != "OK") {
			t.Errorf("%s: a new node is answered %q, the old member stays: %v; want %q", x.what, got, stays, x.want)
		}
	}
}

func says(text string) func(_, _ uint64) []byte {
	return func(_, _ uint64) []byte { return []byte(text) }
}

func helloOf(node uint64) []byte {
	return (&members.Hello{State: "member", Node: node}).Value().Append(nil, resp.RESP2)
}

// answering is an address where everybody gets the same answer: none if it is empty, and no connection if it is nil.
func answering(t *testing.T, answer []byte) string {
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

// answerEach gives the same answer to every request on a connection, but for the key of members, which it does not know.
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
