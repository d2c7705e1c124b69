package etcd

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/redoubt-db/redoubt/keyspace"
)

// This file validates requests on keys. It rejects those that etcd rejects regardless of the data,
// and those that the user is not allowed to make.

// pairsMax limits the number of puts in a branch times its number of deletions, including nested
// ones, because each put is compared with each deletion.
const pairsMax = 1 << 26

// spanOf converts an etcd range. An empty end selects the single key, and a zero byte means no
// upper limit.
func spanOf(key, end []byte) keyspace.KeySpan {
	if string(end) == "\x00" {
		return keyspace.KeySpan{From: key}
	}
	return keyspace.KeySpan{From: key, To: end, SingleKey: len(end) == 0}
}

func (c *caller) checkRange(q *pb.RangeRequest) error {
	switch {
	case len(q.Key) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case uint32(q.SortOrder) > uint32(pb.RangeRequest_DESCEND), uint32(q.SortTarget) > uint32(pb.RangeRequest_VALUE):
		return rpctypes.ErrGRPCInvalidSortOption
	}
	return c.mayRead(spanOf(q.Key, q.RangeEnd))
}

func (c *caller) checkPut(q *pb.PutRequest) error {
	switch {
	case len(q.Key) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case q.IgnoreValue && len(q.Value) > 0:
		return rpctypes.ErrGRPCValueProvided
	case q.IgnoreLease && q.Lease != 0:
		return rpctypes.ErrGRPCLeaseProvided
	case q.Lease < 0:
		return rpctypes.ErrGRPCLeaseNotFound
	}
	return c.mayWrite("set", spanOf(q.Key, nil), q.PrevKv)
}

func (c *caller) checkDelete(q *pb.DeleteRangeRequest) error {
	if len(q.Key) == 0 {
		return rpctypes.ErrGRPCEmptyKey
	}
	return c.mayWrite("del", spanOf(q.Key, q.RangeEnd), q.PrevKv)
}

// txnFootprint describes what the operations of a Txn may do, over all branches.
type txnFootprint struct {
	putKeys      [][]byte
	deletedSpans []keyspace.KeySpan
	usesLease    bool // a put names a lease

	rangeCount, serializableRanges int // number of Ranges, and how many of them allow stale reads
}

func (f *txnFootprint) add(o txnFootprint) {
	f.putKeys, f.deletedSpans = append(f.putKeys, o.putKeys...), append(f.deletedSpans, o.deletedSpans...)
	f.rangeCount, f.serializableRanges = f.rangeCount+o.rangeCount, f.serializableRanges+o.serializableRanges
	f.usesLease = f.usesLease || o.usesLease
}

// checkTxn allows txnOpsMax compares, and the same number of operations in each branch. The limit
// for a nested Txn is txnOpsMax minus the length of the longest of these lists.
func (c *caller) checkTxn(q *pb.TxnRequest, opsMax int) (all txnFootprint, err error) {
	if opsMax -= max(len(q.Compare), len(q.Success), len(q.Failure)); opsMax < 0 {
		return all, rpctypes.ErrGRPCTooManyOps
	}
	for _, compare := range q.Compare {
		switch {
		case len(compare.Key) == 0:
			return all, rpctypes.ErrGRPCEmptyKey
		case fields[compare.Target] == "" || relations[compare.Result] == "":
			return all, errCompare
		}
		if err := c.mayRead(spanOf(compare.Key, compare.RangeEnd)); err != nil {
			return all, err
		}
	}
	if all, err = c.checkBranch(q.Success, opsMax); err != nil {
		return all, err
	}
	other, err := c.checkBranch(q.Failure, opsMax)
	all.add(other)
	return all, err
}

func (c *caller) checkBranch(ops []*pb.RequestOp, opsMax int) (all txnFootprint, err error) {
	var inner []txnFootprint
	for _, op := range ops {
		switch op := op.GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			all.rangeCount++
			if op.RequestRange.Serializable {
				all.serializableRanges++
			}
			err = c.checkRange(op.RequestRange)
		case *pb.RequestOp_RequestPut:
			all.putKeys, err = append(all.putKeys, op.RequestPut.Key), c.checkPut(op.RequestPut)
			all.usesLease = all.usesLease || op.RequestPut.Lease != 0
		case *pb.RequestOp_RequestDeleteRange:
			q := op.RequestDeleteRange
			all.deletedSpans, err = append(all.deletedSpans, spanOf(q.Key, q.RangeEnd)), c.checkDelete(q)
		case *pb.RequestOp_RequestTxn:
			var r txnFootprint
			r, err = c.checkTxn(op.RequestTxn, opsMax)
			inner = append(inner, r)
		default:
			err = rpctypes.ErrGRPCKeyNotFound // etcd's error for an empty operation
		}
		if err != nil {
			return all, err
		}
	}
	err = all.mergeNested(inner)
	return all, err
}

// mergeNested adds the footprints of nested Txns to that of a branch's own operations. It rejects a
// key that one operation puts and another puts or deletes. Like etcd, it ignores open-ended
// deletions, and deletions in a nested Txn that comes after the nested Txn with the put.
func (f *txnFootprint) mergeNested(inner []txnFootprint) error {
	puts, deletes := int64(len(f.putKeys)), int64(len(f.deletedSpans))
	for _, o := range inner {
		puts, deletes = puts+int64(len(o.putKeys)), deletes+int64(len(o.deletedSpans))
	}
	if puts*deletes > pairsMax {
		return rpctypes.ErrGRPCTooManyOps
	}
	put := map[string]bool{}
	clashes := func(key []byte) bool {
		return put[string(key)] || slices.ContainsFunc(f.deletedSpans, func(s keyspace.KeySpan) bool {
			return (s.SingleKey || len(s.To) > 0) && s.Has(key)
		})
	}
	own := f.putKeys
	for _, o := range inner {
		if slices.ContainsFunc(o.putKeys, clashes) {
			return rpctypes.ErrGRPCDuplicateKey
		}
		for _, key := range o.putKeys {
			put[string(key)] = true
		}
		f.add(o)
	}
	for _, key := range own {
		if clashes(key) {
			return rpctypes.ErrGRPCDuplicateKey
		}
		put[string(key)] = true
	}
	return nil
}
