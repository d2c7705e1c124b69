package lua

import (
	"bytes"
	"math"
	"strconv"
)

// formatSpec has the options between the % and the letter of a conversion, as in C's printf:
// %-+08.3f.
type formatSpec struct {
	leftAlign, plusSign, spaceSign, alternateForm, zeroPad bool
	width                                                  int
	precision                                              int // -1 for none
}

// FormatFloat adds a number as C's printf does for %.<precision>g, which is how Lua shows numbers
// with 14 digits and Redis with 17.
func FormatFloat(dst []byte, f float64, precision int) []byte {
	const exact = 1e14 // integers below have at most 14 digits
	if i := int64(f); precision >= 14 && float64(i) == f && i > -exact && i < exact && (i != 0 || !math.Signbit(f)) {
		return strconv.AppendInt(dst, i, 10)
	}
	return formatSpec{precision: precision}.float(dst, f, 'g')
}

// pad appends a number and pads it to its width: with blanks on one side, or with zeros after the
// sign and the 0x.
func (fs formatSpec) pad(dst []byte, prefix string, digits []byte, zeros bool) []byte {
	fill := max(fs.width-len(prefix)-len(digits), 0)
	switch {
	case fs.leftAlign:
		dst = append(append(dst, prefix...), digits...)
		return append(dst, bytes.Repeat([]byte{' '}, fill)...)
	case zeros:
		dst = append(dst, prefix...)
		dst = append(dst, bytes.Repeat([]byte{'0'}, fill)...)
		return append(dst, digits...)
	}
	dst = append(dst, bytes.Repeat([]byte{' '}, fill)...)
	return append(append(dst, prefix...), digits...)
}

// text appends a string for %s.
func (fs formatSpec) text(dst []byte, s string) []byte {
	if fs.precision >= 0 && fs.precision < len(s) {
		s = s[:fs.precision]
	}
	return fs.pad(dst, "", []byte(s), false)
}

func (fs formatSpec) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case fs.plusSign:
		return "+"
	case fs.spaceSign:
		return " "
	}
	return ""
}

// integer appends an integer for %d, %u, %x, %X and %o. Only %d shows a sign.
func (fs formatSpec) integer(dst []byte, size uint64, negative bool, verb byte) []byte {
	prefix, base := "", 10
	switch verb {
	case 'd', 'i':
		prefix = fs.sign(negative)
	case 'o':
		base = 8
	case 'x', 'X':
		base = 16
		if fs.alternateForm && size != 0 {
			prefix = "0" + string(verb)
		}
	}
	var buf [64]byte
	digits := strconv.AppendUint(buf[:0], size, base)
	if size == 0 && fs.precision == 0 {
		digits = digits[:0]
	}
	if verb == 'X' {
		digits = bytes.ToUpper(digits)
	}
	if missing := fs.precision - len(digits); missing > 0 {
		digits = append(bytes.Repeat([]byte{'0'}, missing), digits...)
	}
	if verb == 'o' && fs.alternateForm && (len(digits) == 0 || digits[0] != '0') {
		digits = append([]byte{'0'}, digits...)
	}
	return fs.pad(dst, prefix, digits, fs.zeroPad && fs.precision < 0)
}

// float appends a number for %e, %f and %g, or in capitals for E and G.
func (fs formatSpec) float(dst []byte, f float64, verb byte) []byte {
	small := verb | 0x20
	var digits []byte
	var buf [64]byte
	finite := false
	negative := math.Signbit(f)
	switch {
	case f != f:
		digits, negative = append(buf[:0], "nan"...), true // there is only one NaN, which Redis on x86-64 prints with a sign
	case math.IsInf(f, 0):
		digits = append(buf[:0], "inf"...)
	default:
		finite = true
		digits = fs.digits(buf[:0], math.Abs(f), small)
	}
	if verb != small {
		digits = bytes.ToUpper(digits)
	}
	return fs.pad(dst, fs.sign(negative), digits, fs.zeroPad && finite)
}

// digits appends a finite number without its sign.
func (fs formatSpec) digits(dst []byte, f float64, verb byte) []byte {
	precision := fs.precision
	if precision < 0 {
		precision = 6
	}
	if verb != 'g' {
		dst = strconv.AppendFloat(dst, f, verb, precision, 64)
		if fs.alternateForm && precision == 0 {
			dst = withPoint(dst)
		}
		return dst
	}
	precision = max(precision, 1)
	if !fs.alternateForm {
		return strconv.AppendFloat(dst, f, 'g', precision, 64)
	}
	// A # keeps the zeros at the end.
	long := strconv.AppendFloat(nil, f, 'e', precision-1, 64)
	exponent, _ := strconv.Atoi(string(long[bytes.IndexByte(long, 'e')+1:]))
	if exponent < -4 || exponent >= precision {
		return append(dst, withPoint(long)...)
	}
	return withPoint(strconv.AppendFloat(dst, f, 'f', precision-1-exponent, 64))
}

// withPoint adds a point to a number that has none.
func withPoint(digits []byte) []byte {
	if bytes.IndexByte(digits, '.') >= 0 {
		return digits
	}
	if e := bytes.IndexByte(digits, 'e'); e >= 0 {
		return append(append(append([]byte{}, digits[:e]...), '.'), digits[e:]...)
	}
	return append(digits, '.')
}

// ToUnsigned converts a number like a C cast on x86-64: modulo 2^64. Numbers that are too large
// become 0 or 2^63.
func ToUnsigned(f float64) uint64 {
	const half = 1 << 63
	if f >= half {
		return uint64(ToInt(f-half)) ^ half
	}
	return uint64(ToInt(f))
}
