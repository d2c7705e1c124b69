package keyspace

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/mvcc"
)

// The fraction of a position is a byte string of big-endian digits with 4 bytes each. The last
// digit is not zero, so there is always a fraction between two others.
const (
	digitBytes  = 4
	digitBase   = 1 << 32
	gapDivisor  = 1 << 10 // 1/gapDivisor of a gap is left on the near side
	fractionMax = 256     // bytes; if a fraction would be longer, the surrounding items get new positions
)

// fraction returns a fraction between two others, where low < high. A nil high is above all. The
// result is close to low if nearLow is true, and otherwise close to high.
//
//	fraction("", nil, true)          00400000
//	fraction(00000001, 00000002)     00000001 00400000
func fraction(low, high []byte, nearLow bool) []byte {
	var out []byte
	for i := 0; ; i += digitBytes {
		a, b := digit(low, i), uint64(digitBase)
		if high != nil {
			b = digit(high, i)
		}
		if gap := b - a; b > a && gap > 1 {
			step := max(gap/gapDivisor, 1)
			if !nearLow {
				step = gap - step
			}
			return binary.BigEndian.AppendUint32(out, uint32(a+step))
		}
		if b > a {
			high = nil // everything that begins with a is below high
		}
		out = binary.BigEndian.AppendUint32(out, uint32(a))
	}
}

// digit returns a digit of a fraction. Digits beyond its end are zero.
func digit(b []byte, i int) uint64 {
	if i >= len(b) {
		return 0
	}
	return uint64(binary.BigEndian.Uint32(b[i:]))
}

// spread returns n evenly spaced positions between two others. It returns nil if that needs
// fractions longer than the given number of digits.
//
//	spread(5, 9, 3)    6, 7, 8
//	spread(5, 6, 3)    5 + 40000000, 5 + 80000000, 5 + c0000000
func spread(low, high mvcc.Element, n, digits int) []mvcc.Element {
	gap, size := high.OrderKey-low.OrderKey, 0
	for ; gap <= uint64(n); size += digitBytes { // gap is less than one digit here, so adding another does not overflow
		if size == digits*digitBytes {
			return nil
		}
		gap = gap*digitBase + digit(high.Name, size) - digit(low.Name, size)
	}
	positions := make([]mvcc.Element, n)
	at := mvcc.Element{OrderKey: low.OrderKey, Name: make([]byte, size)}
	copy(at.Name, low.Name)
	for i := range positions {
		advance(&at, gap/uint64(n+1))
		positions[i] = mvcc.Element{OrderKey: at.OrderKey, Name: append([]byte(nil), trimZeroDigits(at.Name)...)}
	}
	return positions
}

// advance adds step to a position, in units of its last digit.
func advance(at *mvcc.Element, step uint64) {
	for i := len(at.Name) - digitBytes; i >= 0; i -= digitBytes {
		step += digit(at.Name, i)
		binary.BigEndian.PutUint32(at.Name[i:], uint32(step))
		step /= digitBase
	}
	at.OrderKey += step
}

// trimZeroDigits returns a fraction without trailing zeros.
func trimZeroDigits(b []byte) []byte {
	for len(b) > 0 && digit(b, len(b)-digitBytes) == 0 {
		b = b[:len(b)-digitBytes]
	}
	return b
}
