package etcd

import (
	"bytes"
	"math"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/txn"
)

// This file translates requests into commands of package txn, and translates the replies back.
// etcd's own messages are not written to the log: a member with an older definition of them would
// skip unknown fields, and its data would diverge.

var (
	fields = map[pb.Compare_CompareTarget]txn.CompareField{
		pb.Compare_VALUE: txn.Value, pb.Compare_VERSION: txn.Version, pb.Compare_CREATE: txn.Create, pb.Compare_MOD: txn.Mod,
		pb.Compare_LEASE: txn.Lease,
	}
	relations = map[pb.Compare_CompareResult]txn.CompareOperator{
		pb.Compare_EQUAL: txn.Equal, pb.Compare_NOT_EQUAL: txn.Unequal, pb.Compare_LESS: txn.Less, pb.Compare_GREATER: txn.Greater,
	}
)

func compareOf(q *pb.Compare) txn.Compare {
	c := txn.Compare{Span: spanOf(q.Key, q.RangeEnd), Field: fields[q.Target], Relation: relations[q.Result], ValueOperand: q.GetValue()}
	switch c.Field {
	case txn.Version:
		c.NumberOperand = q.GetVersion()
	case txn.Create:
		c.NumberOperand = q.GetCreateRevision()
	case txn.Mod:
		c.NumberOperand = q.GetModRevision()
	case txn.Lease:
		c.NumberOperand = q.GetLease()
	}
	return c
}

func branchOf(q *pb.TxnRequest, succeeded bool) []*pb.RequestOp {
	if succeeded {
		return q.Success
	}
	return q.Failure
}

// commandArgs is a command that is being built.
type commandArgs [][]byte

func newTxn() commandArgs { return make(commandArgs, 0, 8).add(command.EtcdTxn) }

func (a commandArgs) add(word string) commandArgs { return append(a, []byte(word)) }

func (a commandArgs) addIf(condition bool, word string) commandArgs {
	if condition {
		return a.add(word)
	}
	return a
}

func (a commandArgs) addInt(n int64) commandArgs { return append(a, strconv.AppendInt(nil, n, 10)) }

func (a commandArgs) span(one, many string, s keyspace.KeySpan) commandArgs {
	if s.SingleKey {
		return append(a.add(one), s.From)
	}
	return append(a.add(many), s.From, s.To)
}

func (a commandArgs) txn(q *pb.TxnRequest) commandArgs {
	for _, compare := range q.Compare {
		c := compareOf(compare)
		if a = a.span("IF", "IFRANGE", c.Span).add(string(c.Field)).add(string(c.Relation)); c.Field == txn.Value {
			a = append(a, c.ValueOperand)
		} else {
			a = a.addInt(c.NumberOperand)
		}
	}
	return a.branch("THEN", q.Success).branch("ELSE", q.Failure)
}

func (a commandArgs) branch(name string, ops []*pb.RequestOp) commandArgs {
	a = a.addIf(len(ops) > 0, name)
	for _, op := range ops {
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			a = a.rangeOf(op.RequestRange)
		case *pb.RequestOp_RequestPut:
			a = a.put(op.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			a = a.delete(op.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			a = a.add("TXN").txn(op.RequestTxn).add("END")
		}
	}
	return a
}

func (a commandArgs) put(q *pb.PutRequest) commandArgs {
	if a = append(a.add("SET"), q.Key, q.Value); q.Lease != 0 {
		a = a.add("LEASE").addInt(q.Lease)
	}
	return a.addIf(q.IgnoreValue, "KEEPVALUE").addIf(q.IgnoreLease, "KEEPTTL").addIf(q.PrevKv, "PREV")
}

func (a commandArgs) delete(q *pb.DeleteRangeRequest) commandArgs {
	return a.span("DEL", "DELRANGE", spanOf(q.Key, q.RangeEnd)).addIf(q.PrevKv, "PREV")
}

// rangeOf asks for the needed keys, and for the total count if those may not be all. For an earlier
// revision it only asks whether that revision is retained: apply cannot read history from its own
// batch, so the keys are read afterwards.
func (a commandArgs) rangeOf(q *pb.RangeRequest) commandArgs {
	if q.Revision > 0 {
		return a.add("KEPT").addInt(q.Revision)
	}
	s := spanOf(q.Key, q.RangeEnd)
	a = a.span("GET", "RANGE", s).addIf(q.CountOnly || !needsValues(q), "NOVALUES")
	if needsCount(q) {
		a = append(a.add("LIMIT").addInt(max(keysNeeded(q), 1)).add("COUNT"), s.From, s.To)
	}
	return a
}

func needsCount(q *pb.RangeRequest) bool { return len(q.RangeEnd) > 0 && keysNeeded(q) < math.MaxInt64 }

// replyReader parses a RESP2 reply from this node's state machine. The request determines the
// reply's shape.
type replyReader struct {
	unparsed []byte

	headers         []*pb.ResponseHeader // of the operations so far
	opsBeforeChange int                  // number of operations before the first change
	sawChange       bool
	historyRanges   []historyRange
}

// historyRange is a Range at an earlier revision, with the reply that remains to be filled in.
type historyRange struct {
	request *pb.RangeRequest
	reply   *pb.RangeResponse
}

// readInt reads a line, and returns the integer or the length in it.
func (rr *replyReader) readInt() int64 {
	end := bytes.IndexByte(rr.unparsed, '\r')
	n, _ := keyspace.ParseInt(rr.unparsed[1:end]) // 0 for OK
	rr.unparsed = rr.unparsed[end+2:]
	return n
}

func (rr *replyReader) bulk() (b []byte) {
	if n := rr.readInt(); n >= 0 {
		b, rr.unparsed = rr.unparsed[:n:n], rr.unparsed[n+2:]
	}
	return b
}

func (rr *replyReader) entries() []*mvccpb.KeyValue {
	list := make([]*mvccpb.KeyValue, rr.readInt())
	for i := range list {
		rr.readInt()
		list[i] = &mvccpb.KeyValue{
			Key: rr.bulk(), Value: rr.bulk(), CreateRevision: rr.readInt(), ModRevision: rr.readInt(),
			Version: rr.readInt(), Lease: rr.readInt(),
		}
	}
	return list
}

// begin reads the reply of a transaction up to its first operation, and reports whether the
// comparisons succeeded.
func (rr *replyReader) begin() bool {
	_, succeeded, _ := rr.readInt(), rr.readInt(), rr.readInt()
	return succeeded == 1
}

// end reads the revision at the end of the reply, and sets each operation's header to the newest
// revision after that operation.
func (rr *replyReader) end() uint64 {
	rev := rr.readInt()
	for i, h := range rr.headers {
		h.Revision = rev
		if rr.sawChange && i < rr.opsBeforeChange {
			h.Revision--
		}
	}
	return uint64(rev)
}

// header returns the header for an operation of a Txn.
func (rr *replyReader) header(changes bool) *pb.ResponseHeader {
	rr.sawChange = rr.sawChange || changes
	if !rr.sawChange {
		rr.opsBeforeChange++
	}
	rr.headers = append(rr.headers, &pb.ResponseHeader{})
	return rr.headers[len(rr.headers)-1]
}

// txn reads the reply of a transaction up to its revision.
func (rr *replyReader) txn(q *pb.TxnRequest) *pb.TxnResponse {
	reply := &pb.TxnResponse{Succeeded: rr.begin()}
	for _, op := range branchOf(q, reply.Succeeded) {
		out := &pb.ResponseOp{}
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			r := rr.rangeOf(op.RequestRange)
			r.Header, out.Response = rr.header(false), &pb.ResponseOp_ResponseRange{ResponseRange: r}
		case *pb.RequestOp_RequestPut:
			r := rr.put(op.RequestPut)
			r.Header, out.Response = rr.header(true), &pb.ResponseOp_ResponsePut{ResponsePut: r}
		case *pb.RequestOp_RequestDeleteRange:
			r := rr.delete(op.RequestDeleteRange)
			r.Header, out.Response = rr.header(r.Deleted > 0), &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: r}
		case *pb.RequestOp_RequestTxn:
			r := rr.txn(op.RequestTxn)
			rr.readInt()
			r.Header, out.Response = rr.header(false), &pb.ResponseOp_ResponseTxn{ResponseTxn: r}
		}
		reply.Responses = append(reply.Responses, out)
	}
	return reply
}

func (rr *replyReader) put(q *pb.PutRequest) *pb.PutResponse {
	reply := &pb.PutResponse{}
	if !q.PrevKv {
		rr.readInt()
	} else if list := rr.entries(); len(list) > 0 {
		reply.PrevKv = list[0]
	}
	return reply
}

func (rr *replyReader) delete(q *pb.DeleteRangeRequest) *pb.DeleteRangeResponse {
	if !q.PrevKv {
		return &pb.DeleteRangeResponse{Deleted: rr.readInt()}
	}
	list := rr.entries()
	return &pb.DeleteRangeResponse{Deleted: int64(len(list)), PrevKvs: list}
}

func (rr *replyReader) rangeOf(q *pb.RangeRequest) *pb.RangeResponse {
	reply := &pb.RangeResponse{}
	if q.Revision > 0 {
		rr.readInt()
		rr.historyRanges = append(rr.historyRanges, historyRange{q, reply})
		return reply
	}
	reply.Kvs = rr.entries()
	reply.Count = int64(len(reply.Kvs))
	if needsCount(q) {
		reply.Count = rr.readInt()
	}
	if q.CountOnly {
		reply.Kvs = nil
	}
	filterAndSort(q, reply)
	return reply
}
