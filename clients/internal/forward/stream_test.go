package forward

import (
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
