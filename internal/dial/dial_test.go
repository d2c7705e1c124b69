package dial

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type countedConn struct {
	net.Conn
	open *atomic.Int32
}

func (c countedConn) Close() error {
	c.open.Add(-1)
	return nil
}

// TestEveryAddressIsTried takes all short lists of addresses, and a long one. A slow address
// accepts the connection even if the attempt was canceled meanwhile.
func TestEveryAddressIsTried(t *testing.T) {
	lists := []string{"silent", "refuses", "slow", "accepts"}
	for i, kinds := 0, slices.Clone(lists); strings.Count(lists[i], " ") < 3; i++ {
		for _, kind := range kinds {
			lists = append(lists, lists[i]+" "+kind)
		}
	}
	for _, list := range append(lists, strings.Repeat("silent ", 50)+"slow") {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var open atomic.Int32
			conn, err := first(ctx, strings.Fields(list), func(ctx context.Context, kind string) (net.Conn, error) {
				if ctx.Err() != nil {
					return nil, ctx.Err()
				}
				switch kind {
				case "silent":
					<-ctx.Done()
					return nil, ctx.Err()
				case "refuses":
					return nil, errors.New("refused")
				case "slow":
					<-time.After(400 * time.Millisecond)
				}
				open.Add(1)
				return countedConn{open: &open}, nil
			})
			if want := strings.Contains(list, "slow") || strings.Contains(list, "accepts"); (err == nil) != want {
				t.Errorf("%s: %v", list, err)
			}
			if err == nil {
				conn.Close()
			}
			if <-time.After(time.Minute); open.Load() != 0 {
				t.Errorf("%s: %d connections stay open", list, open.Load())
			}
		})
	}
}
