package bloom

import (
	"bytes"
	"errors"
	"math"
	"reflect"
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

func TestRestoreCountsItsMemory(t *testing.T) {
	info, errLimit := Info{Options: Hash64}, errors.New("limit")
	info.Grow(100, 0.01, 1<<20)
	stored := append(info.Layers[0].AppendHeader(info.AppendHeader(nil)), make([]byte, info.Layers[0].Bytes)...)
	counted := 0
	work := jsondoc.Work{Check: func(_, bytes int) error { counted += bytes; return errLimit }}
	if _, err := Restore(&work, Dump(stored), 1<<20); err != errLimit || counted != len(stored) {
		t.Errorf("Restore counts %d of %d bytes, and returns %v", counted, len(stored), err)
	}
}

// The limits decide whether a log entry fails, so all releases must agree on them.
func TestLimitsOfHeaders(t *testing.T) {
	type layer struct {
		bytes, items, capacity uint64
		errorRate              float64
		hashes                 uint32
		log2                   uint8
	}
	check := func(l layer, layers int, want error) {
		t.Helper()
		info := Info{Options: Hash64, Expansion: 2}
		for range layers {
			info.Layers = append(info.Layers, Layer{Bytes: l.bytes, Items: l.items, Capacity: l.capacity, ErrorRate: l.errorRate,
				Hashes: l.hashes, log2: l.log2, Offset: info.Size() + LayerHeaderBytes})
		}
		if got, err := ParseScanHeader(info.ScanHeader(), 1<<20); err != want || err == nil && !reflect.DeepEqual(got, info) {
			t.Errorf("%d layers of %+v: %v, want %v and the same layers", layers, l, err, want)
		}
	}
	smallest := layer{1, 0, 1, math.SmallestNonzeroFloat64, 1, 0}
	check(smallest, 0, ErrInvalid)
	check(smallest, 1100, nil)
	check(smallest, 1101, ErrInvalid)
	check(layer{8, 1<<48 - 1, 1<<48 - 1, math.Nextafter(1, 0), 1100, 6}, 1, nil)
	for _, l := range []layer{
		{0, 0, 1, .5, 1, 0}, {1 << 20, 0, 1, .5, 1, 0},
		{8, 1 << 48, 1, .5, 1, 0},
		{8, 0, 0, .5, 1, 0}, {8, 0, 1 << 48, .5, 1, 0},
		{8, 0, 1, 0, 1, 0}, {8, 0, 1, 1, 1, 0}, {8, 0, 1, math.NaN(), 1, 0},
		{8, 0, 1, .5, 0, 0}, {8, 0, 1, .5, 1101, 0},
		{8, 0, 1, .5, 1, 7}, {8, 0, 1, .5, 1, 64},
	} {
		check(l, 1, ErrInvalid)
	}
}
