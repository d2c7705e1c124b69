package clients

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

func TestForwardedIdentityIsChecked(t *testing.T) {
	t.Parallel()
	s := &Session{svc: startNode(t).Service}
	for caller, want := range map[string]string{
		`{"shard":2,"proto":2}`:               "cannot act",
		`{"shard":1,"proto":4}`:               "cannot act",
		`{"shard":1,"proto":2,"db":16}`:       "cannot act",
		`{"shard":1,"proto":2,"user":"YQ=="}`: "does not know the user",
		`{"shard":1,"proto":2,"group":` + string(slot.Encode(slot.GroupIdentity{Group: 9, Generation: 1})) + `}`: "has replaced this one",
	} {
		var state shards.ForwardedClientState
		if err := json.Unmarshal([]byte(caller), &state); err != nil {
			t.Fatal(err)
		}
		if got := string(adoptCaller(s, &slot.Table{Self: 1}, &state).Text()); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %q", caller, got, want)
		}
	}
}

func TestForwardedWaitEndsWithoutLeader(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t)
	c := n.stepped(t)
	c.sharding.wantsWaitStatus = true
	wa := c.newWaiter(n.commands.ByName["BLPOP"], simulate.Args("BLPOP", "k", "0"))
	wa.keepWaiting()
	leaderless := make([]bool, leaderlessReportsMax)
	for i, known := range slices.Concat(leaderless[1:], []bool{true}, leaderless) {
		if wa.done {
			t.Fatalf("the wait ends after %d reports", i)
		}
		fieldOf[atomic.Pointer[replica.Leader]](n.replica, "leader").Store(&replica.Leader{Known: known})
		wa.reportAgain()
	}
	wa.reportAgain() // the timer had fired already
	if got := *fieldOf[[]byte](&c.replies, "buf"); bytes.Count(got, []byte("ticket")) != 2*leaderlessReportsMax+1 ||
		!bytes.HasSuffix(got, commit.NoQuorum.Encode(resp.RESP2)) {
		t.Errorf("got %q", got)
	}
}

func TestWaitForDeletedGroupReportsNoState(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.write(t, "XGROUP CREATE s g $ MKSTREAM")
	wa := n.stepped(t).blockIn("XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
	before := wa.shardState()
	n.write(t, "XGROUP DESTROY s g")
	if after := wa.shardState(); before == nil || after != nil {
		t.Errorf("the state is %v with the group, and %v without it", before, after)
	}
}
