package etcd

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has the waits that keep replies from being stale or showing data that is not yet
// durable.

const pollEvery = 10 * time.Millisecond

// awaitCurrent returns when this node has applied everything that was committed before the call.
func (s *Service) awaitCurrent(ctx context.Context) error {
	if s.o.Replica.IsCurrent() {
		return nil
	}
	q := s.readBatcher.join()
	select {
	case <-q.done:
		return q.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// newestRevision returns the newest revision, and the oldest one that clients may request. Redis
// clients see the changes of a batch while it is being applied, but a view at a revision sees them
// only afterwards. So newestRevision waits for the end of that batch.
func (s *Service) newestRevision(ctx context.Context) (rev, floor uint64, err error) {
	var seen uint64
	var applied <-chan struct{}
	for {
		err = s.withReadLock(func(space *keyspace.Space) error {
			if rev = space.Store.Revision(); applied == nil {
				seen, floor = space.Store.View().Revision(), space.EtcdFloor()
			}
			return nil
		})
		if err != nil || rev >= seen {
			return rev, floor, err
		}
		if applied != nil {
			select {
			case <-applied:
			case <-ctx.Done():
				return 0, 0, context.Cause(ctx)
			}
		}
		applied = s.nextApplied() // before the next check, so that the end of a batch cannot be missed
	}
}

// nextApplied returns a channel that the next call of Applied closes.
func (s *Service) nextApplied() <-chan struct{} {
	for {
		if waiting := s.appliedSignal.Load(); waiting != nil {
			return *waiting
		}
		fresh := make(chan struct{})
		s.appliedSignal.CompareAndSwap(nil, &fresh)
	}
}

// withReadLock runs a short function under the store's read lock.
func (s *Service) withReadLock(work func(*keyspace.Space) error) error {
	m := s.o.Machine
	defer m.RUnlock()
	if !m.RLock() || m.ReplicationSource().Phase == sm.ReplicationCopying {
		return errNoState
	}
	return work(m.Space())
}

// awaitDurable returns when all state that the caller has seen is on disk. This is needed because a
// single node applies entries while it is still syncing them.
func (s *Service) awaitDurable() error {
	if _, under := s.o.Replica.Unsynced(); under && s.o.Replica.AwaitSync() != nil {
		return rpctypes.ErrGRPCStopped
	}
	return nil
}

// poll waits for a condition that is nearly always true already.
func (s *Service) poll(ctx context.Context, condition func() bool) error {
	for !condition() {
		select {
		case <-time.After(pollEvery):
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.ctx.Done():
			return context.Cause(s.ctx)
		}
	}
	return nil
}
