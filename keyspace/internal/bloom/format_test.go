package bloom

import (
	"bytes"
	"testing"

	"github.com/redoubt-db/redoubt/internal/jsondoc"
)

// FuzzBloomHeader checks that a filter with any accepted header can be used and dumped.
func FuzzBloomHeader(f *testing.F) {
	for _, options := range []uint32{Hash64, Hash64 | ExactSize} {
		info := Info{Options: options, Expansion: 2}
		info.Grow(100, 0.01, 1<<20)
		f.Add(info.ScanHeader())
	}
	f.Fuzz(func(t *testing.T, header []byte) {
		info, err := ParseScanHeader(header, 1<<20)
		if err != nil {
			return
		}
		last := info.Layers[len(info.Layers)-1]
		info.Grow(last.Capacity*uint64(info.Expansion), last.ErrorRate/2, 1<<20)
		for _, l := range info.Layers {
			for at := range l.BitsOf(HashOf(header)) {
				if at < l.Offset || at >= l.Offset+int(l.Bytes) {
					t.Fatalf("offset %d is outside of %+v", at, l)
				}
			}
		}
		if again, err := ParseScanHeader(info.ScanHeader(), 1<<20); err != nil || again.Size() != info.Size() {
			t.Fatalf("the header changed: %v", err)
		}
	})
}

func TestRestoreIsTheInverseOfDump(t *testing.T) {
	info := Info{Options: Hash64, Expansion: 2}
	stored := info.AppendHeader(nil)
	for i := range 3 {
		info.Grow(100<<i, 0.01, 1<<20)
		stored = append(info.Layers[i].AppendHeader(stored), bytes.Repeat([]byte{1 << i}, int(info.Layers[i].Bytes))...)
		if again, err := Restore(&jsondoc.Work{}, Dump(stored), len(stored)); err != nil || !bytes.Equal(again, stored) {
			t.Errorf("a filter of %d layers has changed: %v", i+1, err)
		}
		if _, err := Restore(&jsondoc.Work{}, Dump(stored), len(stored)-1); err != ErrInvalid {
			t.Errorf("a filter of %d layers above the limit: %v", i+1, err)
		}
	}
}
