package keyspace

import (
	"runtime"
	"slices"
)

// growStep is how many items of a long slice are copied at once.
const growStep = 16 << 10

// appendYielding is append for a slice that may become long. The Go runtime cannot preempt the copy
// with which append grows a slice, so if a GC cycle starts or ends meanwhile, the whole program
// waits. appendYielding copies in steps and yields between them.
func appendYielding[T any](list []T, item T) []T {
	if len(list) == cap(list) && len(list) > growStep {
		longer := make([]T, 0, 2*len(list))
		for some := range slices.Chunk(list, growStep) {
			longer = append(longer, some...)
			runtime.Gosched()
		}
		list = longer
	}
	return append(list, item)
}

// copyStepBytes is how much of a long value is copied at once.
const copyStepBytes = 1 << 20

// extendedCopy returns a copy of b that is extended with zeros to n bytes. Like appendYielding, it
// yields while it copies.
func extendedCopy(b []byte, n int) []byte {
	c := make([]byte, n)
	for at := 0; at < len(b); at += copyStepBytes {
		if at > 0 {
			runtime.Gosched()
		}
		copy(c[at:], b[at:min(at+copyStepBytes, len(b))])
	}
	return c
}
