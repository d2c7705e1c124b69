package etcd

import (
	"bytes"
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/sm"
)

// This file proposes writes, under the same limits as the writes of Redis clients.

// writeReplyChan delivers the reply to a write, or nil if its batch has failed.
type writeReplyChan chan []byte

// write runs a command and returns its reply. adds is the number of keys or leases that it may
// create.
func (s *Service) write(ctx context.Context, adds int, w commandArgs) (replyReader, error) {
	o, err := s.start(ctx, adds, w)
	if err != nil {
		return replyReader{}, err
	}
	return await(ctx, o)
}

// start is write without waiting for the reply.
func (s *Service) start(ctx context.Context, adds int, w commandArgs) (writeReplyChan, error) {
	size, writer := int64(sm.RequestSize(w)), s.o.Writer
	if size > int64(s.requestBytesMax) || size > s.o.Conf.Bytes("max-request-size") {
		return nil, rpctypes.ErrGRPCRequestTooLarge
	}
	grows, admission, isDatabaseFull := int64(0), commit.Admitted, false
	if adds > 0 {
		if refusal := writer.GrowthGuard.Refusal(); !refusal.IsNone() {
			s.o.Failures.CountReply(refusal.Text())
			return nil, errorOfReply(string(refusal.Text()))
		}
		grows = size + int64(adds)*entryBytes
	}
	err := s.poll(ctx, func() bool {
		if admission = commit.Admitted; grows > 0 && writer.Evicts() {
			admission = writer.CheckAdmission(grows)
		}
		if demands := writer.DemandOfBytes(s.db, grows); demands != nil && admission == commit.Admitted {
			admission = writer.CheckDatabase(&demands[0])
			isDatabaseFull = admission == commit.Refused
		}
		locked := string(w[0]) == command.EtcdTxn && s.o.DatabaseLocked(s.db) // keep-alives must not wait
		return admission != commit.MustWait && !locked && !s.o.ClientsPaused()
	})
	switch {
	case err != nil:
		return nil, err
	case writer.GrowthGuard.ForeignAlarmRaised.Load(): // also for a delete
		return nil, errorOfReply("READONLY " + members.ClaimedReason)
	case isDatabaseFull:
		s.o.Machine.Activity.Of(s.db).RefusedWrites.Add(1)
		return nil, rpctypes.ErrGRPCNoSpace
	case admission == commit.Refused:
		s.o.Failures.Count(diagnostics.OutOfMemory)
		s.o.Machine.Activity.Of(s.db).RefusedWrites.Add(1)
		return nil, rpctypes.ErrGRPCNoSpace
	case writer.Batcher.Busy():
		s.o.Failures.Count(diagnostics.Overloaded)
		return nil, rpctypes.ErrGRPCRequestTooManyRequests
	}
	return s.submit(ctx, callerOf(ctx).clientName, grows, w), nil
}

func (s *Service) submit(ctx context.Context, client string, grows int64, w commandArgs) writeReplyChan {
	o := make(writeReplyChan, 1)
	call := newPendingCall(ctx, s.o.Writer.Interruptions())
	s.o.Writer.SubmitGrowing(client, s.db, w, grows, call.isWithdrawn, func(reply []byte, failed bool) {
		if failed {
			s.o.Failures.Count(diagnostics.UnknownOutcome)
			reply = nil
		}
		o <- bytes.Clone(reply)
	})
	return o
}

func await(ctx context.Context, o writeReplyChan) (replyReader, error) {
	select {
	case reply := <-o:
		switch {
		case reply == nil:
			return replyReader{}, rpctypes.ErrGRPCTimeout
		case reply[0] == '-':
			return replyReader{}, errorOfReply(string(bytes.TrimSpace(reply[1:])))
		}
		return replyReader{unparsed: reply}, nil
	case <-ctx.Done():
		return replyReader{}, context.Cause(ctx)
	}
}
