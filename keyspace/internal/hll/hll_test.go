package hll

import (
	"bytes"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

// TestHLLModel compares both forms with an array of registers, for every limit of the sparse form.
func TestHLLModel(t *testing.T) {
	for seed, limit := range []int64{0, 20, 100, 3000, 20000, 1 << 40} {
		chance := rand.New(rand.NewPCG(uint64(seed), 0))
		var model Union
		dense, err := Empty().Dense()
		if err != nil {
			t.Fatal(err)
		}
		sparse := Empty()
		for range 3000 {
			i, value := chance.IntN(registerCount), byte(1+chance.IntN(6))
			switch chance.IntN(20) {
			case 0:
				i = chance.IntN(40) // near others, so that runs are joined and split
			case 1:
				i = registerCount - 1 - chance.IntN(3)
			}
			if seed == 4 && chance.IntN(500) == 0 {
				value = byte(runValueMax + chance.IntN(3))
			}
			want := value > model[i]
			model[i] = max(model[i], value)
			var got, gotDense bool
			if sparse, got, err = sparse.Raise(i, value, limit); err != nil || got != want {
				t.Fatalf("Raise(%d, %d) of the sparse form = %t, %v, want %t", i, value, got, err, want)
			}
			if dense, gotDense, err = dense.Raise(i, value, 0); err != nil || gotDense != want {
				t.Fatalf("Raise(%d, %d) of the dense form = %t, %v, want %t", i, value, gotDense, err, want)
			}
		}
		if !bytes.Equal(sparse.Registers(), model[:]) || !bytes.Equal(dense.Registers(), model[:]) {
			t.Errorf("up to %d bytes: the registers are not as set", limit)
		}
		if limit < 1000 && sparse.Sparse() || limit > 20000 && !sparse.Sparse() {
			t.Errorf("up to %d bytes: %d bytes, sparse %t", limit, len(sparse), sparse.Sparse())
		}
	}
}

func TestHLLRank(t *testing.T) {
	for _, c := range []struct {
		element  string
		register int
		rank     byte
	}{{"a", 12711, 2}, {"b", 15780, 1}, {"c", 8436, 1}} {
		if i, rank := Rank([]byte(c.element)); i != c.register || rank != c.rank {
			t.Errorf("%q counts %d in register %d, want %d in %d", c.element, rank, i, c.rank, c.register)
		}
	}
}

// FuzzHLL treats any bytes as a HyperLogLog. Either they are refused, or their sparse form, their
// dense form and their union agree.
func FuzzHLL(f *testing.F) {
	f.Add([]byte(Empty()), uint16(7), byte(3))
	f.Add([]byte("HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80q\xa6\x84NW"), uint16(12710), byte(33))
	f.Add([]byte("HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80\x7f"), uint16(0), byte(1))
	f.Add([]byte("HYLL\x00"), uint16(0), byte(1))
	f.Fuzz(func(t *testing.T, b []byte, i uint16, value byte) {
		h, err := Parse(b)
		if err != nil {
			return
		}
		h = bytes.Clone(h)
		h.InvalidateCount()
		register, value := int(i%registerCount), 1+value%51
		_ = h.Decode()
		n, err := h.Count()
		var union Union
		whole := union.Merge(h)
		d, denseErr := h.Dense()
		if (err == nil) != whole || (denseErr == nil) != whole {
			t.Fatalf("%q: Count %v, dense %v, unite %t", b, err, denseErr, whole)
		}
		raised, changed, raiseErr := h.Raise(register, value, 3000) // must not panic even if h is damaged
		if !whole {
			return
		}
		if m, err := d.Count(); err != nil || m != n || union.Count() != n {
			t.Fatalf("%q counts %d, dense %d (%v), united %d", b, n, m, err, union.Count())
		}
		if raiseErr != nil && len(b) > 0 && b[len(b)-1]&0xc0 != 0x40 { // the last run may be cut short, and then nothing can be inserted
			t.Fatalf("%q: raise: %v", b, raiseErr)
		}
		if raiseErr == nil && (raised.Registers()[register] != max(union[register], value) || changed != (value > union[register])) {
			t.Fatalf("%q: register %d is %d after raising it to %d from %d, %t",
				b, register, raised.Registers()[register], value, union[register], changed)
		}
	})
}

func TestHLLWordsMatchSingleRegisters(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	var a, b Union
	for i := range a {
		a[i], b[i] = byte(rnd.IntN(registerMax+1)), byte(rnd.IntN(registerMax+1))
	}
	h, union := make(HLL, DenseBytes), b
	h.SetRegisters(&a)
	union.Merge(h)
	for i := range a {
		if h.register(i) != a[i] || union[i] != max(a[i], b[i]) {
			t.Fatalf("register %d: %d is stored as %d, and its union with %d is %d", i, a[i], h.register(i), b[i], union[i])
		}
	}
}

// The expected values are those of Redis 7.0.15, by GET and PFCOUNT.
func TestBytesAndCountsAreThoseOfRedis(t *testing.T) {
	type state struct {
		elements, bytes int
		registersCRC    uint32
		count           int64
	}
	h, n := Empty(), 0
	for _, want := range []state{
		{1, 21, 0x5f6d1b7e, 1}, {10, 47, 0xf1cede0a, 10}, {1000, 1899, 0xa0939f6d, 996}, {1600, 2892, 0x757cc5e5, 1601},
		{2000, 12304, 0x52c4d52c, 2003}, {100000, 12304, 0x83db5dc1, 100503},
	} {
		for ; n < want.elements; n++ {
			i, rank := Rank(bytes.Repeat([]byte(strconv.Itoa(n)), 1+n%5))
			h, _, _ = h.Raise(i, rank, SparseBytesMaxDefault)
		}
		_, err := Parse(h)
		count, _ := h.Count()
		if got := (state{n, len(h), crc32.ChecksumIEEE(h[headerBytes:]), count}); got != want || err != nil {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	}
	for pair, want := range map[[2]byte]int64{
		{0, 0}: 0, {1, 1}: 23637, {47, 51}: 3206443172373383680, {51, 51}: math.MinInt64, {63, 63}: math.MinInt64,
	} {
		if got := (*Union)(bytes.Repeat(pair[:], registerCount/2)).Count(); got != want {
			t.Errorf("registers that alternate between %v count %d, want %d", pair, got, want)
		}
	}
}

func TestLimitsOfTheSparseForm(t *testing.T) {
	for _, c := range []struct {
		before         []byte // the first registers
		register       int
		value          byte
		sparseBytesMax int64
		want           string // "" is the dense form
	}{
		{nil, 0, 32, 3000, "v:32,1 Z:16383"},
		{nil, 0, 33, 3000, ""},
		{nil, 64, 1, 20, "z:64 v:1,1 Z:16319"},
		{nil, 65, 1, 20, ""},
		{[]byte{1}, 0, 2, 0, "v:2,1 Z:16383"}, // only growth counts
		{[]byte{2, 1, 2, 2}, 1, 2, 3000, "v:2,4 Z:16380"},
		{[]byte{2, 2, 2, 2}, 4, 2, 3000, "v:2,4 v:2,1 Z:16379"},
	} {
		h := Empty()
		for i, value := range c.before {
			h, _, _ = h.Raise(i, value, SparseBytesMaxDefault)
		}
		h, _, err := h.Raise(c.register, c.value, c.sparseBytesMax)
		if err != nil || h.Sparse() != (c.want != "") || h.Sparse() && h.Decode() != c.want {
			t.Errorf("%+v: got %.40s, %v", c, h.Decode(), err)
		}
	}
}

func TestTruncatedValuesAreRefused(t *testing.T) {
	whole, _, _ := Empty().Raise(100, 1, SparseBytesMaxDefault)
	for n := range len(whole) {
		h, err := Parse(whole[:n:n])
		want := ErrNotHLL
		if err == nil {
			_, _, err = h.Raise(registerCount-1, 1, SparseBytesMaxDefault)
		}
		if n >= headerBytes {
			want = ErrCorrupted
		}
		if err != want {
			t.Errorf("the first %d bytes: %v, want %v", n, err, want)
		}
	}
}

func TestSelfTestPasses(t *testing.T) {
	if err := SelfTest(rand.New(rand.NewPCG(1, 1)).Uint64); err != nil {
		t.Error(err)
	}
}
