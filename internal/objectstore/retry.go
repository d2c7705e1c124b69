package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// ErrUnavailable means that the network or the server has failed, and that a later attempt may
// succeed. It says nothing about the object.
var ErrUnavailable = errors.New("the store is unavailable")

// retryLimits say how long an operation is repeated after ErrUnavailable.
type retryLimits struct {
	firstPause, pauseMax time.Duration // between two attempts; it doubles
	firstContact         time.Duration // while the store has never answered, since its address may be wrong
	outage               time.Duration // afterwards
	stall                time.Duration // a request that gets no data for this long has failed
}

func defaultRetryLimits() retryLimits {
	return retryLimits{firstPause: 100 * time.Millisecond, pauseMax: 5 * time.Second, firstContact: 10 * time.Second,
		outage: 5 * time.Minute, stall: time.Minute}
}

// retry calls attempt until it returns something other than ErrUnavailable, or limit has passed.
func (l retryLimits) retry(ctx context.Context, limit time.Duration, attempt func() error) error {
	end := time.Now().Add(limit)
	for pause := l.firstPause; ; pause = min(2*pause, l.pauseMax) {
		err := attempt()
		if !errors.Is(err, ErrUnavailable) || time.Now().After(end) {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}

// WithRetries returns a store whose listings and downloads outlast an outage of some minutes. A
// broken download continues where it was. It is for the tools; a node reports a failure at once.
func WithRetries(s Store) Store { return &retryingStore{Store: s, limits: defaultRetryLimits()} }

type retryingStore struct {
	Store
	limits      retryLimits
	hasAnswered atomic.Bool
}

func (s *retryingStore) retry(ctx context.Context, attempt func() error) error {
	limit := s.limits.firstContact
	if s.hasAnswered.Load() {
		limit = s.limits.outage
	}
	err := s.limits.retry(ctx, limit, attempt)
	if err == nil {
		s.hasAnswered.Store(true)
	}
	return err
}

func (s *retryingStore) List(ctx context.Context, folder, after string) (list []Entry, err error) {
	err = s.retry(ctx, func() (err error) {
		list, err = s.Store.List(ctx, folder, after)
		return err
	})
	return list, err
}

func (s *retryingStore) Get(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	d := &download{store: s, ctx: ctx, name: name, offset: offset}
	if err := s.retry(ctx, d.open); err != nil {
		return nil, err
	}
	return d, nil
}

// download reads an object with as many requests as it takes. That is safe because objects never
// change.
type download struct {
	store  *retryingStore
	ctx    context.Context
	name   string
	offset int64 // of the next byte

	// These belong to the current request. body is nil if there is none.
	body       io.ReadCloser
	requestCtx context.Context
	cancel     context.CancelCauseFunc
	stallTimer *time.Timer // cancels the request; it runs only during a call of the store
}

func (d *download) open() error {
	ctx, cancel := context.WithCancelCause(d.ctx)
	stall := d.store.limits.stall
	timer := time.AfterFunc(stall, func() { cancel(fmt.Errorf("%w: it has sent nothing for %s", ErrUnavailable, stall)) })
	defer timer.Stop()
	body, err := d.store.Store.Get(ctx, d.name, d.offset)
	if err != nil {
		defer cancel(nil)
		return cmp.Or(context.Cause(ctx), err)
	}
	d.body = body
	d.requestCtx = ctx
	d.cancel = cancel
	d.stallTimer = timer
	return nil
}

func (d *download) Read(p []byte) (n int, err error) {
	err = d.store.retry(d.ctx, func() (err error) {
		if d.body == nil {
			if err := d.open(); err != nil {
				return err
			}
		}
		d.stallTimer.Reset(d.store.limits.stall)
		n, err = d.body.Read(p)
		d.stallTimer.Stop()
		d.offset += int64(n)
		if err == nil || err == io.EOF {
			return err
		}
		err = cmp.Or(context.Cause(d.requestCtx), err)
		if d.Close(); n > 0 {
			return nil // the next call opens the object again
		}
		return err
	})
	return n, err
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	defer d.cancel(nil)
	body := d.body
	d.body = nil
	return body.Close()
}
