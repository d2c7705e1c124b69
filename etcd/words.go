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

// This file translates requests into the words of package txn, and its replies back. etcd's own messages stay out of the log: a member with an
// older definition of them would skip the fields that it does not know, and its data would differ.

var (
	fields = map[pb.Compare_CompareTarget]txn.Field{
		pb.Compare_VALUE: txn.Value, pb.Compare_VERSION: txn.Version, pb.Compare_CREATE: txn.Create, pb.Compare_MOD: txn.Mod, pb.Compare_LEASE: txn.Lease,
	}
	relations = map[pb.Compare_CompareResult]txn.Relation{
		pb.Compare_EQUAL: txn.Equal, pb.Compare_NOT_EQUAL: txn.Unequal, pb.Compare_LESS: txn.Less, pb.Compare_GREATER: txn.Greater,
	}
)

func compareOf(q *pb.Compare) txn.Compare {
	c := txn.Compare{Span: spanOf(q.Key, q.RangeEnd), Field: fields[q.Target], Relation: relations[q.Result], Value: q.GetValue()}
	switch c.Field {
	case txn.Version:
		c.Number = q.GetVersion()
	case txn.Create:
		c.Number = q.GetCreateRevision()
	case txn.Mod:
		c.Number = q.GetModRevision()
	case txn.Lease:
		c.Number = q.GetLease()
	}
	return c
}

func branchOf(q *pb.TxnRequest, succeeded bool) []*pb.RequestOp {
	if succeeded {
		return q.Success
	}
	return q.Failure
}

// words are a command that is being built.
type words [][]byte

func newTxn() words { return make(words, 0, 8).say(command.EtcdTxn) }

func (w words) say(word string) words { return append(w, []byte(word)) }

func (w words) sayIf(holds bool, word string) words {
	if holds {
		return w.say(word)
	}
	return w
}

func (w words) number(n int64) words { return append(w, strconv.AppendInt(nil, n, 10)) }

func (w words) span(one, many string, s keyspace.KeySpan) words {
	if s.One {
		return append(w.say(one), s.From)
	}
	return append(w.say(many), s.From, s.To)
}

func (w words) txn(q *pb.TxnRequest) words {
	for _, compare := range q.Compare {
		c := compareOf(compare)
		if w = w.span("IF", "IFRANGE", c.Span).say(string(c.Field)).say(string(c.Relation)); c.Field == txn.Value {
			w = append(w, c.Value)
		} else {
			w = w.number(c.Number)
		}
	}
	return w.branch("THEN", q.Success).branch("ELSE", q.Failure)
}

func (w words) branch(name string, ops []*pb.RequestOp) words {
	w = w.sayIf(len(ops) > 0, name)
	for _, op := range ops {
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			w = w.rangeOf(op.RequestRange)
		case *pb.RequestOp_RequestPut:
			w = w.put(op.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			w = w.delete(op.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			w = w.say("TXN").txn(op.RequestTxn).say("END")
		}
	}
	return w
}

func (w words) put(q *pb.PutRequest) words {
	if w = append(w.say("SET"), q.Key, q.Value); q.Lease != 0 {
		w = w.say("LEASE").number(q.Lease)
	}
	return w.sayIf(q.IgnoreValue, "KEEPVALUE").sayIf(q.IgnoreLease, "KEEPTTL").sayIf(q.PrevKv, "PREV")
}

func (w words) delete(q *pb.DeleteRangeRequest) words {
	return w.span("DEL", "DELRANGE", spanOf(q.Key, q.RangeEnd)).sayIf(q.PrevKv, "PREV")
}

// rangeOf asks for the keys that are needed, and for their count if these are not all. Of an earlier revision it only asks whether that is kept:
// apply cannot read the past of its own batch, so the keys are read afterwards.
func (w words) rangeOf(q *pb.RangeRequest) words {
	if q.Revision > 0 {
		return w.say("KEPT").number(q.Revision)
	}
	s := spanOf(q.Key, q.RangeEnd)
	w = w.span("GET", "RANGE", s).sayIf(q.CountOnly || !needsValues(q), "NOVALUES")
	if needsCount(q) {
		w = append(w.say("LIMIT").number(max(keysNeeded(q), 1)).say("COUNT"), s.From, s.To)
	}
	return w
}

func needsCount(q *pb.RangeRequest) bool { return len(q.RangeEnd) > 0 && keysNeeded(q) < math.MaxInt64 }

// answer reads a reply of this node's state machine, in RESP2. The request tells its shape.
type answer struct {
	rest []byte

	headers []*pb.ResponseHeader // of the operations so far
	before  int                  // how many of them came before the first change
	changed bool
	past    []pastRange
}

// pastRange is a Range as of an earlier revision, with the place of its reply.
type pastRange struct {
	request *pb.RangeRequest
	reply   *pb.RangeResponse
}

// number reads a line, and returns the integer or the length in it.
func (a *answer) number() int64 {
	end := bytes.IndexByte(a.rest, '\r')
	n, _ := keyspace.ParseInt(a.rest[1:end]) // 0 for OK
	a.rest = a.rest[end+2:]
	return n
}

func (a *answer) bulk() (b []byte) {
	if n := a.number(); n >= 0 {
		b, a.rest = a.rest[:n:n], a.rest[n+2:]
	}
	return b
}

func (a *answer) entries() []*mvccpb.KeyValue {
	list := make([]*mvccpb.KeyValue, a.number())
	for i := range list {
		a.number()
		list[i] = &mvccpb.KeyValue{Key: a.bulk(), Value: a.bulk(), CreateRevision: a.number(), ModRevision: a.number(), Version: a.number(), Lease: a.number()}
	}
	return list
}

// begin reads the reply of a transaction up to its first step, and reports whether the compares held.
func (a *answer) begin() bool {
	_, held, _ := a.number(), a.number(), a.number()
	return held == 1
}

// end reads the revision at the end of the reply, and gives each operation the revision that was the newest behind it.
func (a *answer) end() uint64 {
	rev := a.number()
	for i, h := range a.headers {
		if h.Revision = rev; a.changed && i < a.before {
			h.Revision--
		}
	}
	return uint64(rev)
}

// header returns the header for an operation of a Txn.
func (a *answer) header(changes bool) *pb.ResponseHeader {
	if a.changed = a.changed || changes; !a.changed {
		a.before++
	}
	a.headers = append(a.headers, &pb.ResponseHeader{})
	return a.headers[len(a.headers)-1]
}

// txn reads the reply of a transaction up to its revision.
func (a *answer) txn(q *pb.TxnRequest) *pb.TxnResponse {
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
			a.number()
			r.Header, out.Response = a.header(false), &pb.ResponseOp_ResponseTxn{ResponseTxn: r}
		}
		reply.Responses = append(reply.Responses, out)
	}
	return reply
}

func (a *answer) put(q *pb.PutRequest) *pb.PutResponse {
	reply := &pb.PutResponse{}
	if !q.PrevKv {
		a.number()
	} else if list := a.entries(); len(list) > 0 {
		reply.PrevKv = list[0]
	}
	return reply
}

func (a *answer) delete(q *pb.DeleteRangeRequest) *pb.DeleteRangeResponse {
	if !q.PrevKv {
		return &pb.DeleteRangeResponse{Deleted: a.number()}
	}
	list := a.entries()
	return &pb.DeleteRangeResponse{Deleted: int64(len(list)), PrevKvs: list}
}

func (a *answer) rangeOf(q *pb.RangeRequest) *pb.RangeResponse {
	reply := &pb.RangeResponse{}
	if q.Revision > 0 {
		a.number()
		a.past = append(a.past, pastRange{q, reply})
		return reply
	}
	reply.Kvs = a.entries()
	if reply.Count = int64(len(reply.Kvs)); needsCount(q) {
		reply.Count = a.number()
	}
	if q.CountOnly {
		reply.Kvs = nil
	}
	arrange(q, reply)
	return reply
}
