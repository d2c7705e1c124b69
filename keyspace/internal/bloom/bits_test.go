package bloom

import (
	"fmt"
	"testing"
)

func TestFullLayerKeepsItsErrorRate(t *testing.T) {
	const probes = 20000
	for options, wantBytes := range map[uint32]uint64{Hash64: 2048, Hash64 | ExactSize: 1200} { // 9,585 bits are needed
		info := Info{Options: options}
		info.Grow(1000, 0.01, 1<<20)
		l, value, found := info.Layers[0], make([]byte, info.Size()), probes
		for i := range l.Capacity {
			for at, mask := range l.BitsOf(HashOf(fmt.Append(nil, "added", i))) {
				value[at] |= mask
			}
		}
		for i := range probes {
			for at, mask := range l.BitsOf(HashOf(fmt.Append(nil, "other", i))) {
				if value[at]&mask == 0 {
					found--
					break
				}
			}
		}
		if rate := float64(found) / probes; l.Bytes != wantBytes || rate < 0.007 || rate > 0.013 {
			t.Errorf("options %d: %d bytes and an error rate of %v, want %d and about 0.01", options, l.Bytes, rate, wantBytes)
		}
	}
}

func TestLocateSkipsTheHeaders(t *testing.T) {
	info, want := Info{Options: Hash64}, map[int64][2]int{}
	for i := range 3 {
		info.Grow(10<<i, 0.01, 1<<20)
		for at := info.Layers[i].Offset; at < info.Size(); at++ {
			want[int64(len(want))] = [2]int{at, info.Size() - at}
		}
	}
	for position := int64(-1); position <= int64(len(want)); position++ {
		if at, remaining := info.Locate(position); [2]int{at, remaining} != want[position] {
			t.Errorf("Locate(%d) = %d, %d, want %v", position, at, remaining, want[position])
		}
	}
}
