package etcd

import (
	"bytes"
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/sm"
)

// This file takes writes to the log, under the same limits as those of Redis' clients.

// outcome delivers the reply to a write, or nil if its batch has failed.
type outcome chan []byte

// write runs a command that may add that many keys or leases, and returns its reply.
func (s *Service) write(ctx context.Context, adds int, w words) (answer, error) {
	o, err := s.start(ctx, adds, w)
	if err != nil {
		return answer{}, err
	}
	return await(ctx, o)
}

// start is write without waiting for the reply.
func (s *Service) start(ctx context.Context, adds int, w words) (outcome, error) {
	size, writer := int64(sm.RequestSize(w)), s.o.Writer
	if size > int64(s.requestMax) || size > s.o.Conf.Bytes("max-request-size") {
		return nil, rpctypes.ErrGRPCRequestTooLarge
	}
	grows, room := int64(0), commit.Roomy
	if adds > 0 {
		if refusal := writer.Guard.Refusal(); !refusal.IsNone() {
			return nil, errorOfReply(string(refusal.Text()))
		}
		grows = size + int64(adds)*entryBytes
	}
	err := s.poll(ctx, func() bool {
		if grows > 0 && writer.Evicts() {
			room = writer.JudgeRoom(grows)
		}
		held := string(w[0]) == command.EtcdTxn && s.o.HoldsDatabase(s.db) // keep-alives must not wait
		return room != commit.Unknown && !held && !s.o.Paused()
	})
	switch {
	case err != nil:
		return nil, err
	case room == commit.Full:
		return nil, rpctypes.ErrGRPCNoSpace
	case writer.Batcher.Busy():
		return nil, rpctypes.ErrGRPCRequestTooManyRequests
	}
	return s.submit(callerOf(ctx).name, grows, w), nil
}

func (s *Service) submit(client string, grows int64, w words) outcome {
	o := make(outcome, 1)
	s.o.Writer.SubmitGrowing(client, s.db, w, grows, func(reply []byte, failed bool) {
		if failed {
			reply = nil
		}
		o <- bytes.Clone(reply)
	})
	return o
}

func await(ctx context.Context, o outcome) (answer, error) {
	select {
	case reply := <-o:
		switch {
		case reply == nil:
			return answer{}, rpctypes.ErrGRPCTimeout
		case reply[0] == '-':
			return answer{}, errorOfReply(string(bytes.TrimSpace(reply[1:])))
		}
		return answer{rest: reply}, nil
	case <-ctx.Done():
		return answer{}, context.Cause(ctx)
	}
}
