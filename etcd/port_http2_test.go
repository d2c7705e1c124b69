package etcd

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/stats"
)

func TestBodyIsReadOnlyAsFastAsItIsTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		source := strings.NewReader(strings.Repeat("x", 100))
		body := &boundedBody{ReadCloser: io.NopCloser(source), ctx: ctx, cancel: cancel, unreadBytesMax: 10,
			consumedSignal: make(chan struct{}, 1)}
		go func() {
			for err := error(nil); err == nil; {
				_, err = body.Read(make([]byte, 1))
			}
		}()
		if synctest.Wait(); source.Len() != 90 {
			t.Errorf("%d bytes are left before any were taken, want 90", source.Len())
		}
		bodyConsumptionReporter{}.HandleRPC(context.WithValue(ctx, bodyCtxKey{}, body), &stats.InPayload{WireLength: 4})
		if synctest.Wait(); source.Len() != 86 {
			t.Errorf("%d bytes are left after 4 were taken, want 86", source.Len())
		}
		body.Close() // synctest fails if the reader stays blocked
	})
}
