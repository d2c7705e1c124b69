package members

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestJoinRefusals(t *testing.T) {
	t.Parallel()
	p := newNodeSite(t)
	n := p.open(t)
	if _, ok := n.Lookup(""); ok {
		t.Error("an empty name finds a member that has no name")
	}
	m := sm.Member{NodeID: 7, RaftAddress: newNodeSite(t).addr(), ClientAddress: newNodeSite(t).addr(), Name: "two\nlines"}
	if n.Add(m) == nil {
		t.Fatal("a name with a line break is taken")
	}
	m.Name = "seven"
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	err := errors.Join(n.Add(m), n.Remove(ctx, m.NodeID), process.Until(testTimeout, func() error {
		if !slices.Contains(n.replica.Membership().Removed, m.NodeID) {
			return errors.New("the member is not removed")
		}
		return nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Add(m); !errors.Is(err, replica.ErrRemoved) || slices.Contains(n.machine.Members(), m) {
		t.Errorf("a removed member comes back: %v, %v", err, n.machine.Members())
	}
}

func TestJoinAsksAgain(t *testing.T) {
	for err, final := range map[error]bool{
		client.ErrorReply(LoadingReply.Text()): false, io.EOF: false, client.ErrorReply("WRONGPASS"): true, errNotRedoubt: true,
	} {
		if isPermanent(err) != final {
			t.Errorf("isFinal(%v) = %t", err, !final)
		}
	}
}

func TestContactsThatAreThisNode(t *testing.T) {
	contacts := []string{"127.0.0.1:7001", "localhost:7001", "127.0.0.2:7001", "127.0.0.3:7001", "127.0.0.1:7002"}
	for bind, want := range map[string][]string{
		"127.0.0.1": {"127.0.0.2:7001", "127.0.0.3:7001", "127.0.0.1:7002"},
		"127.0.0.2": {"127.0.0.1:7001", "localhost:7001", "127.0.0.3:7001", "127.0.0.1:7002"},
		"0.0.0.0":   {"127.0.0.1:7002"},
	} {
		set, _, err := conf.Load([]string{"--port", "7001", "--bind", bind}, nil)
		if err != nil {
			t.Fatal(err)
		}
		g := New(Options{Conf: set, Log: slog.New(slog.DiscardHandler)})
		g.OwnAddresses.ClientAddress = bind + ":7001"
		if got := g.others(contacts); !slices.Equal(got, want) {
			t.Errorf("bind %s: the others are %v, want %v", bind, got, want)
		}
	}
}
