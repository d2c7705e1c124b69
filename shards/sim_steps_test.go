package shards

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// Replies for a simScript.
var (
	asUsual = resp.None
	refused = resp.Error("ERR refused")
	silence = resp.Raw([]byte("$")) // the rest never arrives
)

// simScript replaces a shard's replies to the requests and proposals that contain a text. The last
// reply is repeated.
type simScript struct {
	text    string
	replies []resp.Value
}

func (s *simShard) answer(text string, replies ...resp.Value) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.script = simScript{text, replies}
}

func (s *simShard) answerAsUsual() { s.answer("") }

func (s *simShard) scriptedReply(request []byte) resp.Value {
	s.mu.Lock()
	defer s.mu.Unlock()
	replies := s.script.replies
	if len(replies) == 0 || !bytes.Contains(request, []byte(s.script.text)) {
		return asUsual
	}
	if len(replies) > 1 {
		s.script.replies = replies[1:]
	}
	return replies[0]
}

// opText returns the text by which a simScript recognizes a change.
func opText(op slot.ChangeOp) string { return fmt.Sprintf(`"op":%q`, op) }

func helloReply(h ShardStatus) resp.Value {
	return resp.Array(resp.Bulk(slot.Encode(peerResponse{Hello: &h})))
}

// stepNode is the leader of a group whose steps a test takes one by one.
type stepNode struct {
	*Cluster
	*simShard
	t       *testing.T
	address string
}

// playSteps runs blocking calls in a simulation without faults and periodic jobs. The first shard
// has all slots. spare is a standalone group with the semantics of release 0.3.0.
func playSteps(t *testing.T, steps func(first, second, spare stepNode)) {
	t.Parallel()
	simCampaign.Play(t, 1, func(r *simulate.Run) {
		s := newSimCluster(r, 2)
		defer s.close()
		s.jobsStopped = true
		s.addShard(uint64(keyspace.SemanticsOfRelease4 - 1))
		s.run(time.Second)
		leader := func(i int) stepNode {
			n := s.shards[i].members[0]
			return stepNode{n.process.cluster, n.simShard, t, n.address}
		}
		finished := false
		s.nodes[0].process.spawn("test", func() { steps(leader(0), leader(1), leader(2)) }, func() { finished = true })
		if !s.runUntil(10*time.Minute, func() bool { return finished }) {
			s.Failf("the steps do not end")
		}
	})
}

func (n stepNode) table() *slot.Table { return n.machine.Slots() }

// tableWith returns a copy of the table that records a group as a shard.
func (n stepNode) tableWith(shard uint64, group slot.GroupIdentity) *slot.Table {
	t := n.table().WithoutIdentities()
	t.Shard(shard).GroupIdentity = group
	return t
}

func (n stepNode) markSilent(shard uint64) {
	n.withPeer(shard, func(p *peerShard) { *p = peerShard{lastPollFailed: true} })
}

// want looks for a text in a reply, an error or another result. The lines of a reply are joined
// by spaces.
func (n stepNode) want(got any, want string) {
	n.t.Helper()
	if reply, ok := got.(resp.Value); ok {
		got = strings.ReplaceAll(string(reply.Encode(resp.RESP2)), "\r\n", " ")
	}
	if text := fmt.Sprint(got); !strings.Contains(text, want) {
		n.t.Errorf("got %q, want %q in it", text, want)
	}
}

func (n stepNode) succeeds(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Error(err)
	}
}

// wantOperation runs RAFT SHARD.
func (n stepNode) wantOperation(line, want string) {
	n.t.Helper()
	n.want(n.Operate(argsOf(line)), want)
}

// wantRefusal checks that RAFT SHARD fails if a group refuses the requests that contain a text.
func (n stepNode) wantRefusal(line string, by stepNode, text string) {
	n.t.Helper()
	by.answer(text, refused)
	defer by.answerAsUsual()
	n.wantOperation(line, "refused")
}

func argsOf(line string) [][]byte { return bytes.Fields([]byte(line)) }

func requestOf(line string) *Request { return &Request{Args: argsOf(line), Proto: resp.RESP2} }

func errOf[T any](_ T, err error) error { return err }
