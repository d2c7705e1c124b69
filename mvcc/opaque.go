package mvcc

import (
	"context"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/google/btree"
)

// A package that names a type compiles the methods of every generic type that can be reached from
// it, also through unexported fields and the signatures of unexported methods. With Pebble's and
// btree's types in a Store, forty packages would each take two seconds longer. So fields and
// methods have the types of this file, and only plain functions name those behind them.
// internal/lint checks that.

// opaqueTree is a *btree.BTreeG. An interface with its methods would allocate each callback.
type opaqueTree any

func treeOf[T any](tree opaqueTree) *btree.BTreeG[T] { return tree.(*btree.BTreeG[T]) }

// opaqueFreeList is a *btree.FreeListG.
type opaqueFreeList any

func newTreeWith[T any](less btree.LessFunc[T], nodes opaqueFreeList) *btree.BTreeG[T] {
	return btree.NewWithFreeListG(treeDegree, less, nodes.(*btree.FreeListG[T]))
}

// rowBatch is a *pebble.Batch.
type rowBatch interface {
	io.Closer
	Set(key, value []byte, _ *pebble.WriteOptions) error
	SetDeferred(keyLen, valueLen int) *pebble.DeferredBatchOp
	Delete(key []byte, _ *pebble.WriteOptions) error
	DeleteDeferred(keyLen int) *pebble.DeferredBatchOp
	SingleDeleteDeferred(keyLen int) *pebble.DeferredBatchOp
	DeleteRange(start, end []byte, _ *pebble.WriteOptions) error
	Len() int
	Count() uint32
	Commit(*pebble.WriteOptions) error
	Reset()
}

// opaqueDB is a *pebble.DB. pebbleOf gives access to its other methods.
type opaqueDB interface {
	io.Closer
	Flush() error
	Compact(ctx context.Context, start, end []byte, parallelize bool) error
	Excise(context.Context, pebble.KeyRange) error
	FormatMajorVersion() pebble.FormatMajorVersion
	RatchetFormatMajorVersion(pebble.FormatMajorVersion) error
}

func pebbleOf(e *rowEngine) *pebble.DB { return e.opaqueDB.(*pebble.DB) }

// opaqueCache is a *pebble.Cache.
type opaqueCache interface {
	MaxSize() int64
	Reserve(bytes int) (release func())
}
