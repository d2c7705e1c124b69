package mvcc

import (
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

func TestCanceledCompactionIsNoError(t *testing.T) {
	var reported []error
	l := listener(Options{OnError: func(err error) { reported = append(reported, err) }}, nil)
	l.BackgroundError(fmt.Errorf("level 6: %w", pebble.ErrCancelledCompaction))
	l.BackgroundError(io.ErrShortWrite)
	if !slices.Equal(reported, []error{io.ErrShortWrite}) {
		t.Errorf("the store has reported %v", reported)
	}
}
