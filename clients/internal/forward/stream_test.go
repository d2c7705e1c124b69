package forward

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// plainClient has what a Request needs of a Client.
type plainClient struct{ Client }

func (plainClient) Identity() Identity                  { return Identity{Proto: resp.RESP2} }
func (plainClient) Caller() shards.ForwardedClientState { return shards.ForwardedClientState{} }

// endingProxy ends its stream instead of replying.
type endingProxy struct {
	mux.Handler
	end func()
}

func (endingProxy) Header([]byte)     {}
func (endingProxy) Closed(error)      {}
func (p endingProxy) Received([]byte) { p.end() }

func TestWriteEndsWithItsProxy(t *testing.T) {
	table := &slot.Table{Self: 1, Shards: []slot.Shard{{ID: 1}}}
	set := router.Command{Spec: command.NewTable(command.Families()...).Lookup([]byte("SET")), Args: simulate.Args("SET", "k", "v")}
	for name, end := range map[string]func(*mux.Stream){"Close": (*mux.Stream).Close, "CloseWrite": (*mux.Stream).CloseWrite} {
		l := NewLinks(Env{
			Cluster: shards.New(shards.Options{}), Table: func() *slot.Table { return table }, Now: func() time.Duration { return 1 },
			Accept: func(s *mux.Stream) mux.Handler { return endingProxy{end: func() { end(s) }} },
		})
		var got string
		l.NewSender(plainClient{}).Do(&Request{Shards: []uint64{1}, Commands: []router.Command{set},
			Done: func(replies []resp.Value) { got = string(replies[0].Text()) }})
		for l.HasOutput() {
			l.Flush()
		}
		if want := string(commit.OutcomeUnknown.Text()); got != want {
			t.Errorf("after %s the client gets %q, want %q", name, got, want)
		}
	}
}

// A member of 0.8.0 ends a blocking command when it sees the end of the input.
func TestLegacyMemberSeesTheEndOfInput(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for _, isWriting := range []bool{false, true} {
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		member, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer member.Close()
		posted := make(chan func(), 2)
		env := Env{Cluster: shards.New(shards.Options{}), Post: func(f func()) { posted <- f }}
		runPosted := func() {
			select {
			case f := <-posted:
				f()
			case <-time.After(30 * time.Second):
				t.Fatal("nothing is written")
			}
		}
		c := &legacyConn{links: &Links{Env: env}, ctx: t.Context()}
		c.Received([]byte("BLPOP k 0\r\n")) // before the connection is there
		go c.serve(conn)
		if runPosted(); isWriting {
			c.InputEnded()
		}
		if runPosted(); !isWriting {
			c.InputEnded()
		}
		_ = member.SetDeadline(time.Now().Add(30 * time.Second))
		if got, err := io.ReadAll(member); err != nil || string(got) != "BLPOP k 0\r\n" {
			t.Errorf("during a write: %v: the member reads %q, %v", isWriting, got, err)
		}
	}
}
