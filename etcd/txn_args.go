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

func (w commandArgs) add(word string) commandArgs { return append(w, []byte(word)) }

func (w commandArgs) addIf(condition bool, word string) commandArgs {
	if condition {
		return w.add(word)
	}
	return w
}

func (w commandArgs) addInt(n int64) commandArgs { return append(w, strconv.AppendInt(nil, n, 10)) }

func (w commandArgs) span(one, many string, s keyspace.KeySpan) commandArgs {
	if s.SingleKey {
		return append(w.add(one), s.From)
	}
	return append(w.add(many), s.From, s.To)
}

func (w commandArgs) txn(q *pb.TxnRequest) commandArgs {
	for _, compare := range q.Compare {
		c := compareOf(compare)
		if w = w.span("IF", "IFRANGE", c.Span).add(string(c.Field)).add(string(c.Relation)); c.Field == txn.Value {
			w = append(w, c.ValueOperand)
		} else {
			w = w.addInt(c.NumberOperand)
		}
	}
	return w.branch("THEN", q.Success).branch("ELSE", q.Failure)
}

func (w commandArgs) branch(name string, ops []*pb.RequestOp) commandArgs {
	w = w.addIf(len(ops) > 0, name)
	for _, op := range ops {
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			w = w.rangeOf(op.RequestRange)
		case *pb.RequestOp_RequestPut:
			w = w.put(op.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			w = w.delete(op.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			w = w.add("TXN").txn(op.RequestTxn).add("END")
		}
	}
	return w
}

func (w commandArgs) put(q *pb.PutRequest) commandArgs {
	if w = append(w.add("SET"), q.Key, q.Value); q.Lease != 0 {
		w = w.add("LEASE").addInt(q.Lease)
	}
	return w.addIf(q.IgnoreValue, "KEEPVALUE").addIf(q.IgnoreLease, "KEEPTTL").addIf(q.PrevKv, "PREV")
}

func (w commandArgs) delete(q *pb.DeleteRangeRequest) commandArgs {
	return w.span("DEL", "DELRANGE", spanOf(q.Key, q.RangeEnd)).addIf(q.PrevKv, "PREV")
}

// rangeOf asks for the needed keys, and for the total count if those may not be all. For an earlier
// revision it only asks whether that revision is retained: apply cannot read history from its own
// batch, so the keys are read afterwards.
func (w commandArgs) rangeOf(q *pb.RangeRequest) commandArgs {
	if q.Revision > 0 {
		return w.add("KEPT").addInt(q.Revision)
	}
	s := spanOf(q.Key, q.RangeEnd)
	w = w.span("GET", "RANGE", s).addIf(q.CountOnly || !needsValues(q), "NOVALUES")
	if needsCount(q) {
		w = append(w.add("LIMIT").addInt(max(keysNeeded(q), 1)).add("COUNT"), s.From, s.To)
	}
	return w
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
func (a *replyReader) readInt() int64 {
	end := bytes.IndexByte(a.unparsed, '\r')
	n, _ := keyspace.ParseInt(a.unparsed[1:end]) // 0 for OK
	a.unparsed = a.unparsed[end+2:]
	return n
}

func (a *replyReader) bulk() (b []byte) {
	if n := a.readInt(); n >= 0 {
		b, a.unparsed = a.unparsed[:n:n], a.unparsed[n+2:]
	}
	return b
}

func (a *replyReader) entries() []*mvccpb.KeyValue {
	list := make([]*mvccpb.KeyValue, a.readInt())
	for i := range list {
		a.readInt()
		list[i] = &mvccpb.KeyValue{
			Key: a.bulk(), Value: a.bulk(), CreateRevision: a.readInt(), ModRevision: a.readInt(), Version: a.readInt(), Lease: a.readInt(),
		}
	}
	return list
}

// begin reads the reply of a transaction up to its first operation, and reports whether the
// comparisons succeeded.
func (a *replyReader) begin() bool {
	_, succeeded, _ := a.readInt(), a.readInt(), a.readInt()
	return succeeded == 1
}

// end reads the revision at the end of the reply, and sets each operation's header to the newest
// revision after that operation.
func (a *replyReader) end() uint64 {
	rev := a.readInt()
	for i, h := range a.headers {
		if h.Revision = rev; a.sawChange && i < a.opsBeforeChange {
			h.Revision--
		}
	}
	return uint64(rev)
}

// header returns the header for an operation of a Txn.
func (a *replyReader) header(changes bool) *pb.ResponseHeader {
	if a.sawChange = a.sawChange || changes; !a.sawChange {
		a.opsBeforeChange++
	}
	a.headers = append(a.headers, &pb.ResponseHeader{})
	return a.headers[len(a.headers)-1]
}

// txn reads the reply of a transaction up to its revision.
func (a *replyReader) txn(q *pb.TxnRequest) *pb.TxnResponse {
	reply := &pb.TxnResponse{Succeeded: a.begin()}
	for _, op := range branchOf(q, reply.Succeeded) {
		out := &pb.ResponseOp{}
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			r := a.rangeOf(op.RequestRange)
			r.Header, out.Response = a.header(false), &pb.ResponseOp_ResponseRange{ResponseRange: r}
		case *pb.RequestOp_RequestPut:
			r := a.put(op.RequestPut)
			r.Header, out.Response = a.header(true), &pb.ResponseOp_ResponsePut{ResponsePut: r}
		case *pb.RequestOp_RequestDeleteRange:
			r := a.delete(op.RequestDeleteRange)
			r.Header, out.Response = a.header(r.Deleted > 0), &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: r}
		case *pb.RequestOp_RequestTxn:
			r := a.txn(op.RequestTxn)
			a.readInt()
			r.Header, out.Response = a.header(false), &pb.ResponseOp_ResponseTxn{ResponseTxn: r}
		}
		reply.Responses = append(reply.Responses, out)
	}
	return reply
}

func (a *replyReader) put(q *pb.PutRequest) *pb.PutResponse {
	reply := &pb.PutResponse{}
	if !q.PrevKv {
		a.readInt()
	} else if list := a.entries(); len(list) > 0 {
		reply.PrevKv = list[0]
	}
	return reply
}

func (a *replyReader) delete(q *pb.DeleteRangeRequest) *pb.DeleteRangeResponse {
	if !q.PrevKv {
		return &pb.DeleteRangeResponse{Deleted: a.readInt()}
	}
	list := a.entries()
	return &pb.DeleteRangeResponse{Deleted: int64(len(list)), PrevKvs: list}
}

func (a *replyReader) rangeOf(q *pb.RangeRequest) *pb.RangeResponse {
	reply := &pb.RangeResponse{}
	if q.Revision > 0 {
		a.readInt()
		a.historyRanges = append(a.historyRanges, historyRange{q, reply})
		return reply
	}
	reply.Kvs = a.entries()
	if reply.Count = int64(len(reply.Kvs)); needsCount(q) {
		reply.Count = a.readInt()
	}
	if q.CountOnly {
		reply.Kvs = nil
	}
	filterAndSort(q, reply)
	return reply
}
