package server

import (
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// member is a fake node that answers only RAFT HELLO, once its hello is set.
type member struct {
	addr  string
	hello atomic.Pointer[members.HelloReply]
}

func startMember(t *testing.T) *member {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	m := &member{addr: l.Addr().String()}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go m.serve(c)
		}
	}()
	return m
}

func (m *member) serve(c net.Conn) {
	defer c.Close()
	var in resp.Reader
	var buf []byte
	piece := make([]byte, 4096)
	for {
		n, err := c.Read(piece)
		if err != nil || m.hello.Load() == nil {
			return
		}
		buf = append(buf, piece[:n]...)
		for len(buf) > 0 {
			_, used, err := in.Next(buf, &resp.Limits{}, true)
			if err != nil || used == 0 {
				break
			}
			buf = buf[used:]
			if _, err := c.Write(m.hello.Load().Value().Append(nil, resp.RESP2)); err != nil {
				return
			}
		}
	}
}

// TestMovedWhileALeaderIsKnown has a member at another address than the log says. Only --join has
// the new address, and the first query there gets no reply, although a leader is known.
func TestMovedWhileALeaderIsKnown(t *testing.T) {
	t.Parallel()
	const id = 77
	dir := t.TempDir()
	n := startNode(t, "--dir", dir)
	nobody := process.MustPort(t)
	was, moved := net.JoinHostPort("127.0.0.1", strconv.Itoa(nobody)), "127.0.0.1:1"
	if got := n.dial(t).Run("RAFT ADD " + members.FormatID(id) + " " + was + " " + was); got != "OK" {
		t.Fatal(got)
	}
	own := n.replica.Cluster()
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}

	other := startMember(t)
	n = startNode(t, "--dir", dir, "--join", other.addr)
	if !n.replica.Leader().Known || n.replica.Address(id) != was {
		t.Fatalf("before the member answers it is at %s, want %s, and there is a leader: %+v",
			n.replica.Address(id), was, n.replica.Leader())
	}
	other.hello.Store(&members.HelloReply{State: "member", RequesterRole: "voter", GroupID: own, NodeID: id,
		Members: []members.Member{{Member: sm.Member{NodeID: id, RaftAddress: moved, ClientAddress: other.addr}}}})
	process.Await(t, "the new address", func() bool { return n.replica.Address(id) == moved })

	if err := n.setAddresses(id, was, was); err != nil {
		t.Fatal(err)
	}
	if got := n.replica.Address(id); got != moved {
		t.Errorf("the log, which is older, moves the member back to %s", got)
	}
}

// setAddresses puts the addresses of a node into the log.
func (n *groupNode) setAddresses(node uint64, raft, client string) error {
	return n.writer.Await(0, []byte(" MEMBER"), strconv.AppendUint(nil, node, 10), []byte(raft), []byte(client), []byte("x"))
}

// TestMemberAtAnOldAddress: if the log still lists a removed node, its address resolves to the
// member that has it now.
func TestMemberAtAnOldAddress(t *testing.T) {
	n := startNode(t)
	own := n.group.Self()
	for _, old := range []uint64{1, own.NodeID + 1} { // before it in the list, and after it
		if err := n.setAddresses(old, own.RaftAddress, own.ClientAddress); err != nil {
			t.Fatal(err)
		}
	}
	if node, ok := n.group.Lookup(own.ClientAddress); !ok || node != own.NodeID {
		t.Errorf("at %s is %x, want %x", own.ClientAddress, node, own.NodeID)
	}
}
