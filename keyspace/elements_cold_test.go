package keyspace

import (
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// TestColdValuesAreReadOnce: a request that passes the same elements again and again reads them from disk once, as far as it has room.
func TestColdValuesAreReadOnce(t *testing.T) {
	const room = 8
	var b Budget
	value, loads := make([]byte, coldBytesMax/room-coldOverhead), 0
	pass := func(elements int) int {
		b.BeginCall()
		loads = 0
		for i := range elements {
			b.coldValue(&mvcc.Element{Main: 1, Sub: uint32(i), Cold: len(value)}, func(*mvcc.Element) ([]byte, error) {
				loads++
				return value, nil
			})
		}
		return loads
	}
	for range 2 {
		b.Reset(1)
		for i := range coldCommandAt {
			if got := pass(room); got != room {
				t.Errorf("command %d reads %d values, want %d", i+1, got, room)
			}
		}
		if within, beyond, again := pass(room), pass(room+1), pass(room+1); within != 0 || beyond != 1 || again != 1 {
			t.Errorf("later commands read %d, %d and %d values, want 0, 1 and 1", within, beyond, again)
		}
	}
}
