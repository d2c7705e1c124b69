package hll

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

const (
	selfTestCycles   = 10     // rounds of setting all registers
	selfTestElements = 10_000 // counted in both forms; takes a few milliseconds, since it may run on an event loop
)

// SelfTest checks the arithmetic of HyperLogLogs with random numbers: registers do not overlap,
// both forms agree, and the estimate is accurate enough.
func SelfTest(random func() uint64) error {
	dense := make(HLL, DenseBytes)
	for range selfTestCycles {
		var want [registerCount]byte
		for i := range want {
			want[i] = byte(random() & registerMax)
			dense.setRegister(i, want[i])
		}
		for i := range want {
			if got := dense.register(i); got != want[i] {
				return fmt.Errorf("register %d should be %d but is %d", i, want[i], got)
			}
		}
	}
	return selfTestCount(random())
}

func selfTestCount(seed uint64) error {
	dense, err := Empty().Dense()
	if err != nil {
		return err
	}
	sparse, next := Empty(), 1
	for n := 1; n <= selfTestElements; n++ {
		var element [8]byte
		binary.LittleEndian.PutUint64(element[:], uint64(n)^seed)
		i, rank := Rank(element[:])
		if dense, _, err = dense.Raise(i, rank, 0); err != nil {
			return err
		}
		if sparse, _, err = sparse.Raise(i, rank, SparseBytesMaxDefault); err != nil {
			return err
		}
		if n != next {
			continue
		}
		next *= 10
		if err := selfTestAgree(dense, sparse, n); err != nil {
			return err
		}
	}
	return nil
}

func selfTestAgree(dense, sparse HLL, n int) error {
	dense.InvalidateCount()
	got, err := dense.Count()
	other, otherErr := sparse.Count()
	if err := errors.Join(err, otherErr); err != nil {
		return err
	}
	if got != other {
		return errors.New("dense/sparse disagree")
	}
	limit := int64(math.Ceil(1.04 / 128 * 6 * float64(n))) // six times the standard error, which is 1.04 / sqrt(16,384)
	if off := max(int64(n)-got, got-int64(n)); off > limit {
		return fmt.Errorf("too big an error: %d at %d elements", off, n)
	}
	return nil
}
