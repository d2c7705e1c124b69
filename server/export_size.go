package server

import "sync/atomic"

// exportSizeEstimator predicts the size of an RDB file from the memory of its data, by the ratio of
// the last file. Its zero value assumes that both are equal. Any goroutine may use it.
type exportSizeEstimator struct{ ratio atomic.Pointer[float64] }

func (e *exportSizeEstimator) observe(fileBytes, dataBytes int64) {
	if fileBytes > 0 && dataBytes > 0 {
		ratio := min(1, float64(fileBytes)/float64(dataBytes)) // a tiny file is mostly its header
		e.ratio.Store(&ratio)
	}
}

func (e *exportSizeEstimator) estimate(dataBytes int64) int64 {
	if ratio := e.ratio.Load(); ratio != nil {
		return int64(*ratio * float64(dataBytes))
	}
	return dataBytes
}
