package keyspace

import (
	"runtime"
	"slices"
)

// growStep is how many items of a long list are copied at once.
const growStep = 16 << 10

// grown is append for a list that may become long. Go cannot interrupt the copy by which append grows a list. If the collector begins or ends
// meanwhile, the whole program waits. So grown copies in steps.
func grown[T any](list []T, item T) []T {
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
