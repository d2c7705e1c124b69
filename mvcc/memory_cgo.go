//go:build cgo

package mvcc

const isPebbleOnGoHeap = false
