package compress

import (
	"bytes"
	"testing"
	"testing/iotest"
)

func TestReadErrorIsRepeated(t *testing.T) {
	in := iotest.TimeoutReader(iotest.OneByteReader(bytes.NewReader(make([]byte, 100)))) // only its second read fails
	r, err := NewReader(in)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := r.frame.Read(make([]byte, 1)); err != iotest.ErrTimeout {
			t.Errorf("Read = %v", err)
		}
	}
}
