package sm_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// INFO subtracts their values at CONFIG RESETSTAT, so it would show 0 until they had caught up.
func TestSnapshotKeepsTheCountersOfTheProcess(t *testing.T) {
	m := simulate.NewStandalone(t)
	m.Do("SET", "k", "v", "PX", "1")
	m.NowMillis += 1000
	m.Do("DEL", "k")
	source, err := m.Prepare()
	if err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	if err := errors.Join(source.WriteTo(&snapshot, nil), source.Close(), m.Recover(&snapshot, nil)); err != nil {
		t.Fatal(err)
	}
	if n := m.Space().ExpiredKeyCount; n != 1 {
		t.Errorf("%d keys count as expired, want 1", n)
	}
}
