package status

import (
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/resp"
)

// serve starts a node that answers commands by their second word, and all others with an empty
// list. It returns the address.
func serve(t *testing.T, replies map[string]resp.Value) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	answer := func(conn net.Conn) {
		defer conn.Close()
		for in := client.NewConn(conn); ; {
			command, err := in.Receive()
			if err != nil {
				return
			}
			reply, ok := replies[command.List[min(1, len(command.List)-1)].Text]
			if !ok {
				reply = resp.Array()
			}
			conn.Write(reply.Append(nil, resp.RESP2))
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go answer(conn)
		}
	}()
	return l.Addr().String()
}

func words(text string) resp.Value {
	var list []resp.Value
	for word := range strings.FieldsSeq(text) {
		list = append(list, resp.BulkString(word))
	}
	return resp.Array(list...)
}

func TestWipedMemberDoesNotCount(t *testing.T) {
	node := func(id string) string { return serve(t, map[string]resp.Value{"INFO": words("node " + id)}) }
	g, err := Query(client.Remote{Address: serve(t, map[string]resp.Value{
		"MEMBERS": resp.Array(words("node 1 name a role voter heard-ms 0 client "+node("1")),
			words("node 2 name b role voter heard-ms -1 client "+node("9"))),
		"ALARM": resp.Array(words("alarm LOST node 2 reason why")),
	})})
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := g.Write(&b); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"1 of 2 voters answer", "ALARM LOST, raised for b: why", "LOST: another node answers"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, &b)
		}
	}
}

func TestJoiningNode(t *testing.T) {
	for _, info := range []resp.Value{words("node 1"), resp.Error("LOADING for the others")} {
		if _, err := Query(client.Remote{Address: serve(t, map[string]resp.Value{"INFO": info})}); !errors.Is(err, ErrJoining) {
			t.Error(err)
		}
	}
}

// A member in memory that has restarted knows no members until it has a leader.
func TestRestartedMemberGivesItsAdvice(t *testing.T) {
	for _, members := range []resp.Value{resp.Array(), resp.Error("LOADING for the others")} {
		_, err := Query(client.Remote{Address: serve(t, map[string]resp.Value{"INFO": words("node 1 advice Start-b"), "MEMBERS": members})})
		if err == nil || !strings.Contains(err.Error(), "Start-b") || strings.Contains(err.Error(), "joining") {
			t.Errorf("Query = %v, want the advice", err)
		}
	}
}
