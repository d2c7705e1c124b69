package lua

import (
	"bytes"
	"math"
	"strings"
)

const (
	formatFlagsMax  = 5
	formatDigitsMax = 2 // of a width or precision
)

// stringFormat is C's printf, and has %q for a text that Lua can read back.
func stringFormat(c *Call) {
	format := c.Text(1)
	b := c.NewBuffer()
	arg := 1
	for {
		i := strings.IndexByte(format, '%')
		if i < 0 {
			b.Add(format)
			break
		}
		b.Add(format[:i])
		if format = format[i+1:]; strings.HasPrefix(format, "%") {
			c.Work(workOfEscape)
			b.AddByte('%')
			format = format[1:]
			continue
		}
		if arg++; arg > c.Len() {
			c.ArgError(arg, "no value")
		}
		c.Charge(formatSteps)
		l, verb, rest := c.layout(format)
		c.convert(&b, l, verb, arg)
		format = rest
	}
	c.Return(b.Value())
}

// formatSteps is the cost of one conversion.
const formatSteps = 20

// layout reads a conversion from behind its %.
func (c *Call) layout(format string) (l layout, verb string, rest string) {
	at := 0
	for ; at < len(format) && strings.IndexByte("-+ #0", format[at]) >= 0; at++ {
		switch format[at] {
		case '-':
			l.left = true
		case '+':
			l.plus = true
		case ' ':
			l.blank = true
		case '#':
			l.alternative = true
		case '0':
			l.zero = true
		}
	}
	if at > formatFlagsMax {
		c.Errorf("invalid format (repeated flags)")
	}
	number := func() (n int) {
		for i := 0; i < formatDigitsMax && at < len(format) && isDigit(format[at]); i++ {
			n = 10*n + int(format[at]-'0')
			at++
		}
		return n
	}
	l.width, l.precision = number(), -1
	if at < len(format) && format[at] == '.' {
		at++
		l.precision = number()
	}
	if at < len(format) && isDigit(format[at]) {
		c.Errorf("invalid format (width or precision too long)")
	}
	if at == len(format) {
		return l, "", ""
	}
	return l, format[at : at+1], format[at+1:]
}

func (c *Call) convert(b *Buffer, l layout, verb string, arg int) {
	switch verb {
	case "c", "d", "i", "o", "u", "x", "X", "e", "E", "f", "g", "G":
		f := c.Number(arg)
		b.Room(l.room(f))
		switch verb {
		case "c":
			code := ToInt(f)
			if int(int32(code)) != code {
				code = 0
			}
			l.precision = -1
			start := len(b.Bytes)
			b.Bytes = l.text(b.Bytes, string([]byte{byte(code)}))
			if end := bytes.IndexByte(b.Bytes[start:], 0); end >= 0 { // in C, the text ends here
				b.Bytes = b.Bytes[:start+end]
			}
		case "d", "i":
			n := ToInt(f)
			size := uint64(n)
			if n < 0 {
				size = -size
			}
			b.Bytes = l.integer(b.Bytes, size, n < 0, 'd')
		case "o", "u", "x", "X":
			b.Bytes = l.integer(b.Bytes, ToUnsigned(f), false, verb[0])
		default:
			c.Work(l.steps(f, verb[0]))
			b.Bytes = l.float(b.Bytes, f, verb[0])
		}
	case "q":
		c.quote(b, c.Text(arg))
	case "s":
		s := c.Text(arg)
		if l.precision < 0 && len(s) >= 100 { // Lua copies such a long text as a whole: without padding, and beyond a zero byte
			b.Add(s)
			return
		}
		c.Work(len(s) / bytesPerStep)
		s, _, _ = strings.Cut(s, "\x00")
		b.Room(len(s) + l.width)
		b.Bytes = l.text(b.Bytes, s)
	default:
		c.Errorf("invalid option '%%%s' to 'format'", verb)
	}
}

// steps returns the cost of writing a number with a fraction in this layout.
func (l layout) steps(f float64, verb byte) int {
	const quickMax = 17 // the highest precision that needs no long arithmetic
	if verb == 'f' || l.precision > quickMax || l.alternative {
		digits := max(l.precision, 0)
		return exactSteps(f, digits) + digits // which are copied several times
	}
	return workOfFloat
}

// room returns the largest number of bytes that a number can take in this layout.
func (l layout) room(f float64) int {
	room := max(l.width, l.precision, 0) + 32 // a sign, a point, an exponent, and 20 digits without a precision
	if math.Abs(f) >= 1e15 {
		room += 309 // digits of %f
	}
	return room
}

// quote adds a text between quotes.
func (c *Call) quote(b *Buffer, s string) {
	c.Charge(len(s) / bytesAStep)
	c.Work(len(s))
	b.AddByte('"')
	for i := range len(s) {
		switch s[i] {
		case '"', '\\', '\n':
			b.AddByte('\\')
			b.AddByte(s[i])
		case '\r':
			b.Add(`\r`)
		case 0:
			b.Add(`\000`)
		default:
			b.AddByte(s[i])
		}
	}
	b.AddByte('"')
}
