package server

import (
	"errors"
	"testing"
)

// Without an automatic dump, the bytes after the last check of the space would have been written.
func TestCountingRefusesNoExportThatWritingWouldFinish(t *testing.T) {
	const missingBytes, blockBytes = 1 << 20, 64 << 10
	for restBytes, want := range map[int]error{
		exportSyncBytes:                nil,
		2*exportSyncBytes - blockBytes: nil,
		2 * exportSyncBytes:            errExportSpace,
	} {
		w := exportWriter{missingBytes: missingBytes, releasableBytes: missingBytes + exportSyncBytes}
		block := make([]byte, blockBytes)
		var err error
		for range restBytes / blockBytes {
			_, err = w.Write(block)
		}
		if !errors.Is(err, want) {
			t.Errorf("%d more bytes: %v, want %v", restBytes, err, want)
		}
	}
}
