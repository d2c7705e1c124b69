package etcd

import (
	"context"
	"time"

	"github.com/redoubt-db/redoubt/internal/interruption"
)

// pendingCall is a write that may be withdrawn. A client that gives up cancels its call, or closes
// its connection. If the member was interrupted meanwhile, that client may have written elsewhere.
type pendingCall struct {
	ctx   context.Context
	watch *interruption.Watch

	// As they were when the write was submitted.
	startedAt            time.Time
	standstills, returns uint64
}

func newPendingCall(ctx context.Context, watch *interruption.Watch) *pendingCall {
	return &pendingCall{ctx: ctx, watch: watch, startedAt: time.Now(), standstills: watch.Reviewed().Standstills, returns: watch.Returns()}
}

func (c *pendingCall) isWithdrawn() bool {
	if c.ctx.Err() == nil {
		return false
	}
	if c.watch.Reviewed().Standstills > c.standstills {
		return true
	}
	return c.watch.Returns() > c.returns && time.Since(c.startedAt) >= interruption.GaveUpMin
}
