package etcd

import (
	"bytes"
	"context"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file has the handlers of the service Lease. The leases are those of the command LEASE, which counts in milliseconds.

const (
	second      = 1000
	ttlLeast    = 2    // seconds, as with etcd's default timing: a lease should outlast an election
	renewalsMax = 1024 // of one stream that are on their way through the log
)

// onLease returns a subcommand of LEASE. A negative id becomes 0, which no lease has either.
func onLease(subcommand string, id int64) words {
	return words{}.say("LEASE").say(subcommand).number(max(id, 0))
}

// checkingLeases returns a command that renews leases or attaches keys to them, such that apply
// refuses it unless the caller may write all keys of those leases.
func (s *Service) checkingLeases(ctx context.Context, w words) words {
	user := callerOf(ctx).account
	if user.Rights() == nil || s.o.Machine.Semantics() < uint64(keyspace.SemanticsOfRelease4) {
		return w
	}
	return append(words{}.say(command.LeaseAs).say(user.Name), w...)
}

func (a *api) LeaseGrant(ctx context.Context, q *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	switch {
	case q.TTL > keyspace.LeaseTTLMax/second:
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	case q.ID < 0:
		return nil, errLeaseID
	}
	ttl := max(q.TTL, ttlLeast)
	got, err := a.write(ctx, 1, words{}.say("LEASE").say("GRANT").number(ttl*second).say("ID").number(q.ID))
	if err != nil {
		return nil, err
	}
	return &pb.LeaseGrantResponse{Header: a.headerNow(), ID: got.number(), TTL: ttl}, nil
}

func (a *api) LeaseRevoke(ctx context.Context, q *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	w := onLease("REVOKE", q.ID)
	if user := callerOf(ctx).account; user.Rights() != nil {
		w[0], w[1] = []byte(command.RevokeAs), []byte(user.Name)
	}
	if _, err := a.write(ctx, 0, w); err != nil {
		return nil, err
	}
	return &pb.LeaseRevokeResponse{Header: a.headerNow()}, nil
}

// renewal is a request of LeaseKeepAlive under way, or the error that ends the stream.
type renewal struct {
	id      int64
	outcome outcome
	err     error
}

// LeaseKeepAlive proposes the requests of a stream as they come, so that a client's many leases share entries of the log.
func (a *api) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	ctx, renewals := stream.Context(), make(chan renewal, renewalsMax)
	go func() {
		for r := (renewal{}); r.err == nil; {
			r = a.renew(stream)
			select {
			case renewals <- r:
			case <-ctx.Done():
				return
			}
		}
	}()
	for {
		select {
		case r := <-renewals:
			if r.err == io.EOF {
				return nil
			}
			if err := a.confirm(stream, r); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (a *api) renew(stream pb.Lease_LeaseKeepAliveServer) renewal {
	q, err := stream.Recv()
	if err == nil {
		err = callerOf(stream.Context()).mayRun("lease|keepalive") // the stream may be older than the user's rules
	}
	if err != nil {
		return renewal{err: err}
	}
	o, err := a.start(stream.Context(), 0, a.checkingLeases(stream.Context(), onLease("KEEPALIVE", q.ID)))
	return renewal{q.ID, o, err}
}

// confirm sends the reply to a renewal. A time of 0 says that the lease is gone.
func (a *api) confirm(stream pb.Lease_LeaseKeepAliveServer, r renewal) error {
	if r.err != nil {
		return r.err
	}
	got, err := await(stream.Context(), r.outcome)
	reply := &pb.LeaseKeepAliveResponse{Header: a.headerNow(), ID: r.id}
	if err == nil {
		reply.TTL = max(got.number()/second, 1)
	} else if err != rpctypes.ErrGRPCLeaseNotFound {
		return err
	}
	if err := a.awaitDurable(); err != nil {
		return err
	}
	return stream.Send(reply)
}

func (a *api) LeaseTimeToLive(ctx context.Context, q *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	reply := &pb.LeaseTimeToLiveResponse{ID: q.ID, TTL: -1}
	err := a.onLeases(ctx, func(v *keyspace.View) error {
		if left, granted, err := v.Lease(uint64(q.ID)); err == nil {
			reply.TTL, reply.GrantedTTL = min(left, granted)/second, granted/second
		}
		if !q.Keys {
			return nil
		}
		for _, k := range v.LeaseKeys(uint64(q.ID)) {
			if it, ok := v.Glance(k.Key); k.DB != a.db || !ok || it.Type != mvcc.String || len(k.Key) == 0 {
				continue
			}
			if err := callerOf(ctx).mayUse("lease|ttl", spanOf(k.Key, nil), acl.ReadKey); err != nil {
				return err
			}
			reply.Keys = append(reply.Keys, bytes.Clone(k.Key))
		}
		return nil
	})
	reply.Header = a.headerNow()
	return reply, err
}

func (a *api) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	var ids []uint64
	err := a.onLeases(ctx, func(v *keyspace.View) error {
		ids = v.Leases()
		return nil
	})
	reply := &pb.LeaseLeasesResponse{Header: a.headerNow()}
	for _, id := range ids {
		reply.Leases = append(reply.Leases, &pb.LeaseStatus{ID: int64(id)})
	}
	return reply, err
}

// onLeases is a linearizable read of the present, since leases have no past.
func (a *api) onLeases(ctx context.Context, read func(*keyspace.View) error) error {
	if err := a.awaitCurrent(ctx); err != nil {
		return err
	}
	return a.locked(func(*keyspace.Space) error {
		v := a.o.Machine.View(a.db, a.o.Clock.Estimate(), true)
		return read(&v)
	})
}
