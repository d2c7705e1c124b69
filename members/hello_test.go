package members

import (
	"fmt"
	"net"
	"testing"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

func readReply(b []byte) (client.Reply, error) {
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		_, _ = far.Write(b)
		far.Close()
	}()
	return client.NewConn(near).Receive()
}

// TestHello encodes a HelloReply and parses it again.
func TestHello(t *testing.T) {
	h := &HelloReply{
		State: stateMember, Loading: true, RequesterRole: roleLearner, RunID: "r", GroupID: 1 << 52, NodeID: 2, ScanSeed: 1<<64 - 1,
		AppliedIndex: 4, SnapshotSpaceBytes: 9,
		Revision: 5, LeaderID: 6, LogTimeMillis: 7, ContinuesGroupTime: true, WallClockMillis: 8, SampledReadKeys: "\x00\r\n\xff",
		RevisionHashes: []mvcc.RevisionHash{{Revision: 1024, ChainHash: 1<<64 - 1}, {Revision: 1025, ChainHash: 3}},
		Members: []Member{{sm.Member{NodeID: 2, RaftAddress: "a:1", ClientAddress: "b:2", Name: "c d"}, replica.Voter},
			{sm.Member{NodeID: 3}, replica.Learner}},
		SharedDirectives: [][2]string{{"databases", "32"}},
		Alarms:           []alarm.Alarm{{Name: "LOWDISK", Reason: "few bytes"}},
	}
	r, err := readReply(h.Value().Append(nil, resp.RESP2))
	if err != nil {
		t.Fatal(err)
	}
	got, err := parseHello(r)
	if err != nil || fmt.Sprint(*got) != fmt.Sprint(*h) {
		t.Errorf("parseHello = %v, %v\nwant %v", *got, err, *h)
	}
}

// FuzzPeerReply checks that this node either parses or rejects any answer on a member's port.
func FuzzPeerReply(f *testing.F) {
	f.Add((&HelloReply{State: stateForming}).Value().Append(nil, resp.RESP2))
	for _, s := range []string{"+OK\r\n", "-ERR x\r\n", ":12\r\n", "$-1\r\n", "$3\r\nabc\r\n", "*2\r\n*1\r\n:1\r\n+x\r\n", "*-1\r\n",
		"$99999999999\r\n", "*99999\r\n", "\r\n", "?"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := readReply(b); err == nil {
			_, _ = parseHello(r)
		}
	})
}
