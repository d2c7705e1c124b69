package keyspace

import (
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// TestColdValuesAreReadOnce: a request that visits the same elements repeatedly reads them from
// disk once, as far as they fit its cache.
func TestColdValuesAreReadOnce(t *testing.T) {
	const capacity = 8
	var b StepBudget
	value, loads := make([]byte, coldBytesMax/capacity-coldOverhead), 0
	pass := func(elements int) int {
		b.BeginCall()
		loads = 0
		for i := range elements {
			b.coldValue(&mvcc.Element{RevMain: 1, RevSub: uint32(i), ColdValueLen: len(value)}, func(*mvcc.Element) ([]byte, error) {
				loads++
				return value, nil
			})
		}
		return loads
	}
	for range 2 {
		b.Reset(1)
		for i := range coldCacheFromCommand {
			if got := pass(capacity); got != capacity {
				t.Errorf("command %d reads %d values, want %d", i+1, got, capacity)
			}
		}
		if within, beyond, again := pass(capacity), pass(capacity+1), pass(capacity+1); within != 0 || beyond != 1 || again != 1 {
			t.Errorf("later commands read %d, %d and %d values, want 0, 1 and 1", within, beyond, again)
		}
	}
}
