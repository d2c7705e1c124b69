package monitors

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/internal/client"
)

// The connection for the last monitor may still be closing when the next one begins.
func TestNextMonitorGetsItsOwnConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var liveDials atomic.Int32
		end := make(chan struct{})
		defer close(end)
		dial := func(ctx context.Context, _ string) (*client.Conn, error) {
			liveDials.Add(1)
			context.AfterFunc(ctx, func() { liveDials.Add(-1) })
			<-end
			return nil, errors.New("refused")
		}
		var m Set[int]
		nodes := func() []peers.Member { return []peers.Member{{NodeID: 1}} }
		m.Init(peers.New(peers.Options{Context: t.Context(), Dial: dial}), nodes, nil)
		want := func(n int32) {
			t.Helper()
			m.Follow()
			if synctest.Wait(); liveDials.Load() != n {
				t.Fatalf("%d connections are wanted, want %d", liveDials.Load(), n)
			}
		}
		for session := range 2 {
			m.Add(session, OfServer)
			want(1)
			m.Remove(session)
			want(0)
		}
	})
}
