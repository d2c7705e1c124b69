// Package hll has the format and the arithmetic of HyperLogLogs. It knows no keys.
package hll

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// HLL is a HyperLogLog in Redis' format: the header of 16 bytes
//
//	HYLL  form  0 0 0  count: 8 bytes, little endian; the highest bit means that it is out of date
//
// followed by 16,384 registers of 6 bits. The dense form has all registers in a row, lowest bits
// first. The sparse form has runs:
//
//	00nnnnnn           n+1 registers of 0
//	01nnnnnn nnnnnnnn  n+1 registers of 0
//	1vvvvvnn           n+1 registers of v+1
//
// An empty one is "HYLL" 01 000000 0000000000000080 and the run 7fff.
type HLL []byte

const (
	magic       = "HYLL"
	formAt      = 4
	countAt     = 8
	staleAt     = 15 // offset of the byte whose top bit marks the cached count as stale
	stale       = 0x80
	headerBytes = 16

	formDense  = 0
	formSparse = 1

	indexBits     = 14 // bits of the hash that select the register
	registerCount = 1 << indexBits
	registerBits  = 6
	registerMax   = 1<<registerBits - 1
	DenseBytes    = headerBytes + registerCount*registerBits/8

	runValueMax  = 32 // a register with a higher value needs the dense form
	runValueLen  = 4  // the longest run of a value
	runZeroLen   = 64 // the longest run of zeros in one byte
	mergeRunsMax = 5  // how many runs are examined to join neighbours after a change
)

// SparseBytesMaxDefault is the default of hll-sparse-max-bytes.
const SparseBytesMaxDefault = 3000

// Errors for a wrong header, and for damaged registers.
var (
	ErrNotHLL    = errors.New("keyspace: string is not a HyperLogLog")
	ErrCorrupted = errors.New("keyspace: HyperLogLog is corrupted")
)

// Parse checks the header of s, and returns s itself.
func Parse(s []byte) (HLL, error) {
	if len(s) < headerBytes || !bytes.HasPrefix(s, []byte(magic)) || s[formAt] > formSparse ||
		s[formAt] == formDense && len(s) != DenseBytes {
		return nil, ErrNotHLL
	}
	return HLL(s), nil
}

// Empty returns a HyperLogLog that has counted nothing.
func Empty() HLL {
	h := make(HLL, headerBytes, headerBytes+2)
	copy(h, magic)
	h[formAt] = formSparse
	return appendZeros(h, registerCount)
}

// Sparse reports whether the form is the sparse one.
func (h HLL) Sparse() bool { return h[formAt] == formSparse }

// InvalidateCount marks the count in the header as out of date.
func (h HLL) InvalidateCount() { h[staleAt] |= stale }

// cached returns the count in the header; false if it is out of date.
func (h HLL) cached() (int64, bool) {
	return int64(binary.LittleEndian.Uint64(h[countAt:])), h[staleAt]&stale == 0
}

// register returns register i of the dense form.
func (h HLL) register(i int) byte {
	at, shift := headerBytes+i*registerBits/8, i*registerBits%8
	v := uint(h[at]) >> shift
	if shift > 8-registerBits {
		v |= uint(h[at+1]) << (8 - shift)
	}
	return byte(v & registerMax)
}

func (h HLL) setRegister(i int, value byte) {
	at, shift := headerBytes+i*registerBits/8, i*registerBits%8
	h[at] = h[at]&^byte(registerMax<<shift) | value<<shift
	if shift > 8-registerBits {
		h[at+1] = h[at+1]&^(registerMax>>(8-shift)) | value>>(8-shift)
	}
}

// spread gives each of eight packed registers a byte.
func spread(w uint64) uint64 {
	w = w&0xffffff | w>>24<<32
	w = w&0x00000fff00000fff | w&0x00fff00000fff000<<4
	return w&0x003f003f003f003f | w&0x0fc00fc00fc00fc0<<2
}

// SetRegisters replaces all registers of the dense form.
func (h HLL) SetRegisters(all *Union) {
	for i, out := 0, h[headerBytes:]; i < len(all); i, out = i+8, out[registerBits:] {
		w := binary.LittleEndian.Uint64(all[i:])
		w = w&0x003f003f003f003f | w>>2&0x0fc00fc00fc00fc0
		w = w&0x00000fff00000fff | w>>4&0x00fff00000fff000
		w = w&0xffffff | w>>32<<24
		binary.LittleEndian.PutUint32(out, uint32(w))
		binary.LittleEndian.PutUint16(out[4:], uint16(w>>32))
	}
}

// run is one run of the sparse form.
type run struct {
	sizeBytes     int // in bytes
	registerCount int // registers
	registerValue byte
}

// run reads the run at p. A missing second byte counts as 0, like the terminator after a string in
// Redis.
func (h HLL) run(p int) run {
	c := h[p]
	switch {
	case c&0x80 != 0:
		return run{sizeBytes: 1, registerCount: int(c&3) + 1, registerValue: c>>2&0x1f + 1}
	case c&0x40 != 0:
		n := int(c&0x3f) << 8
		if p+1 < len(h) {
			n |= int(h[p+1])
		}
		return run{sizeBytes: 2, registerCount: n + 1}
	}
	return run{sizeBytes: 1, registerCount: int(c) + 1}
}

// walk calls visit for each run of the sparse form. It returns false if the runs do not add up to
// the number of registers.
func (h HLL) walk(visit func(first int, r run)) bool {
	first := 0
	for p := headerBytes; p < len(h); {
		r := h.run(p)
		if first+r.registerCount > registerCount {
			return false
		}
		visit(first, r)
		first += r.registerCount
		p += r.sizeBytes
	}
	return first == registerCount
}

// Dense returns a HyperLogLog with the same registers in the dense form. That may be h itself.
func (h HLL) Dense() (HLL, error) {
	if !h.Sparse() {
		return h, nil
	}
	d := make(HLL, DenseBytes)
	copy(d, h[:headerBytes])
	d[formAt] = formDense
	whole := h.walk(func(first int, r run) {
		for i := first; r.registerValue != 0 && i < first+r.registerCount; i++ {
			d.setRegister(i, r.registerValue)
		}
	})
	if !whole {
		return nil, ErrCorrupted
	}
	return d, nil
}

// Raise sets register i to value unless it has a higher one, in place if possible. A sparse
// HyperLogLog that would become longer than sparseMax becomes dense. It returns false if nothing
// changed.
func (h HLL) Raise(i int, value byte, sparseMax int64) (HLL, bool, error) {
	if !h.Sparse() {
		if h.register(i) >= value {
			return h, false, nil
		}
		h.setRegister(i, value)
		return h, true, nil
	}
	if value > runValueMax {
		return h.raiseDense(i, value)
	}
	before, p, first, ok := h.find(i)
	if !ok {
		return nil, false, ErrCorrupted
	}
	old := h.run(p)
	if old.registerValue >= value {
		return h, false, nil
	}
	var parts [5]byte // at worst two bytes of zeros, the value, two bytes of zeros
	split := appendRun(parts[:0], old.registerValue, i-first)
	split = appendRun(split, value, 1)
	split = appendRun(split, old.registerValue, first+old.registerCount-1-i)
	if longer := len(split) - old.sizeBytes; longer > 0 && int64(len(h)+longer) > sparseMax {
		return h.raiseDense(i, value)
	}
	h = slices.Replace(h, p, p+old.sizeBytes, split...)
	h = h.join(before)
	h.InvalidateCount()
	return h, true, nil
}

func (h HLL) raiseDense(i int, value byte) (HLL, bool, error) {
	d, err := h.Dense()
	if err != nil {
		return nil, false, err
	}
	return d.Raise(i, value, 0)
}

// find finds the run of register i. It returns where the run before it begins, where it begins
// itself, and its first register.
func (h HLL) find(i int) (before, p, first int, ok bool) {
	before = headerBytes
	for p = headerBytes; p < len(h); {
		r := h.run(p)
		if i < first+r.registerCount {
			return before, p, first, p+r.sizeBytes <= len(h)
		}
		before = p
		p += r.sizeBytes
		first += r.registerCount
	}
	return before, p, first, false
}

// join merges neighbouring runs of the same value, up to the longest possible run, among the few
// runs from p on. It examines exactly as many runs as Redis, so that the bytes are the same. That
// is more than a change of one register can have made.
func (h HLL) join(p int) HLL {
	for n := 0; p < len(h) && n < mergeRunsMax; n++ {
		r := h.run(p)
		if r.registerValue != 0 && p+1 < len(h) {
			if next := h.run(p + 1); next.registerValue == r.registerValue && r.registerCount+next.registerCount <= runValueLen {
				h[p+1] = valueRun(r.registerValue, r.registerCount+next.registerCount)
				h = slices.Delete(h, p, p+1)
				continue
			}
		}
		p += r.sizeBytes
	}
	return h
}

// appendRun appends a run of n registers, or nothing if n is 0.
func appendRun(dst []byte, value byte, n int) []byte {
	switch {
	case n == 0:
		return dst
	case value == 0:
		return appendZeros(dst, n)
	}
	return append(dst, valueRun(value, n))
}

func appendZeros(dst []byte, n int) []byte {
	n--
	if n < runZeroLen {
		return append(dst, byte(n))
	}
	return append(dst, 0x40|byte(n>>8), byte(n))
}

func valueRun(value byte, n int) byte { return 0x80 | (value-1)<<2 | byte(n-1) }

// Decode returns the runs of the sparse form as text, such as "Z:12000 v:3,1 z:12".
func (h HLL) Decode() string {
	var out []byte
	for p := headerBytes; p < len(h); {
		r := h.run(p)
		if p > headerBytes {
			out = append(out, ' ')
		}
		switch {
		case r.registerValue != 0:
			out = fmt.Appendf(out, "v:%d,%d", r.registerValue, r.registerCount)
		case r.sizeBytes == 2:
			out = fmt.Appendf(out, "Z:%d", r.registerCount)
		default:
			out = fmt.Appendf(out, "z:%d", r.registerCount)
		}
		p += r.sizeBytes
	}
	return string(out)
}

// Registers returns the values of all registers of the dense form.
func (h HLL) Registers() []byte {
	var all Union
	all.Merge(h)
	return all[:]
}
