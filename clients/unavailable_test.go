package clients

import (
	"bytes"
	"sync/atomic"
	"testing"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

func TestReadsWithoutState(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t)
	n.skipReadIndex()
	c := n.stepped(t)
	for _, line := range []string{"GET k", "KEYS *", "AT 1 GET k", "XREAD BLOCK 0 STREAMS s $", migrateTo(n.addr, "k")} {
		c.want(line, string(errNoState.Text()))
	}
	if size := n.keyMemory(0, []byte("k")); size != 0 {
		t.Errorf("a key takes %d bytes", size)
	}
	if keys := c.deniedIndexKeys(&acl.Rights{}, n.commands.ByName["FT.SEARCH"], simulate.Args("FT.SEARCH", "i", "*")); keys != "" {
		t.Errorf("an index covers %q", keys)
	}
	if state := (&waiter{session: c.Session}).shardState(); state != nil {
		t.Errorf("a waiting client reports the state %v", state)
	}
}

func TestReadsWithoutReadIndex(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t)
	c := n.stepped(t)
	for _, line := range []string{"KEYS *", "XREAD BLOCK 1 STREAMS __changes__ $", migrateTo(n.addr, "k")} {
		c.want(line, string(commit.NoQuorum.Text()))
	}
}

func TestReadOfDueKeyNeedsQuorum(t *testing.T) {
	t.Parallel()
	n, m := stoppedNode(t), simulate.NewStandalone(t)
	m.Do("SET", "k", "v", "PX", "1")
	svc := &Service{machine: m.Machine, clock: n.clock, writer: n.writer}
	reply := migratingSession{&Session{svc: svc}}.ReadNow(0, func(view *keyspace.View) resp.Value {
		view.Lookup([]byte("k"))
		return resp.OK()
	})
	if got := reply.Encode(resp.RESP2); !bytes.Equal(got, commit.NoQuorum.Encode(resp.RESP2)) {
		t.Errorf("got %q although log time cannot advance", got)
	}
}

func TestReadOfKeysPinnedInReplacedState(t *testing.T) {
	t.Parallel()
	svc := &Service{machine: simulate.NewStandalone(t).Machine}
	got := svc.readOnPool(&readOp{pinnedKeys: &keyspace.PinnedKeys{}}, resp.RESP2, nil, new(poolReadState))
	if !bytes.Equal(got[0], errNoState.Encode(resp.RESP2)) {
		t.Errorf("got %q", got)
	}
}

func TestBusyLogRefusesWrites(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t)
	c := n.stepped(t)
	c.want("MULTI; SET k v", "+QUEUED")
	fieldOf[atomic.Bool](n.writer.Batcher, "busy").Store(true)
	busy := string(commit.Busy.Text())
	c.want("EXEC; SET k v; PING", "-EXECABORT", busy, busy, "+PONG")
}

func TestNewerCommandWhileLogIsReplayed(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t)
	n.setSemantics(keyspace.SemanticsOfStreams)
	c := n.stepped(t)
	c.want("JSON.GET k", string(command.NotEnabled("json.get").Text()))
	n.Service.node.State.Set(nodestate.Starting, "loading")
	c.want("JSON.GET k", "-LOADING")
}

func TestShutdownStagesNoLargeWrite(t *testing.T) {
	t.Parallel()
	c := stoppedNode(t).stepped(t)
	c.loop.shuttingDown = true
	request := sm.AppendCommand(nil, 0, simulate.Args("DEL", "k"))
	if j := (&largeWriteJob{session: c.Session}); !j.Propose(request, nil, true) {
		t.Error("the job has to try again")
	}
	c.saveSkipped(&sm.LocalOp{Kind: sm.OpRequest}, request)
	c.stageSkipped()
	c.loop.drain()
	if ops := len(c.loop.stagedWrites.ops); ops > 0 {
		t.Errorf("%d ops are staged", ops)
	}
}
