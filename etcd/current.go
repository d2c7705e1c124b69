package etcd

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has what calls wait for, so that they show neither too little nor too much.

const pollEvery = 10 * time.Millisecond

// awaitCurrent returns when this node has applied everything that was committed before the call.
func (s *Service) awaitCurrent(ctx context.Context) error {
	if s.o.Replica.ReadsAtOnce() {
		return nil
	}
	q := s.readers.join()
	select {
	case <-q.answered:
		return q.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// newest returns the newest revision, and the oldest that clients may ask for. Redis' clients see the changes of a batch while it is applied, but
// a view at a revision can show them only afterwards. So it waits for the end of that batch.
func (s *Service) newest(ctx context.Context) (rev, floor uint64, err error) {
	var seen uint64
	var applied <-chan struct{}
	for {
		err = s.locked(func(space *keyspace.Space) error {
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
		applied = s.nextApplied() // before the next look, so that no end of a batch is missed
	}
}

// nextApplied returns a channel that the next call of Applied closes.
func (s *Service) nextApplied() <-chan struct{} {
	for {
		if waiting := s.applied.Load(); waiting != nil {
			return *waiting
		}
		fresh := make(chan struct{})
		s.applied.CompareAndSwap(nil, &fresh)
	}
}

// locked runs a short piece of work under the store's read lock.
func (s *Service) locked(work func(*keyspace.Space) error) error {
	m := s.o.Machine
	defer m.RUnlock()
	if !m.RLock() || m.Followed().Phase == sm.FollowCopying {
		return errNoState
	}
	return work(m.Space())
}

// awaitDurable returns when all that the caller has seen of the state is on the disk. A node that is alone applies entries while it syncs them.
func (s *Service) awaitDurable() error {
	if _, under := s.o.Replica.Unsynced(); under && s.o.Replica.AwaitSync() != nil {
		return rpctypes.ErrGRPCStopped
	}
	return nil
}

// poll waits for a condition that nearly always holds at once.
func (s *Service) poll(ctx context.Context, holds func() bool) error {
	for !holds() {
		select {
		case <-time.After(pollEvery):
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.life.Done():
			return context.Cause(s.life)
		}
	}
	return nil
}
