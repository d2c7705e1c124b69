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
			c.ChargeStrict(workOfEscape)
			b.AddByte('%')
			format = format[1:]
			continue
		}
		arg++
		if arg > c.Len() {
			c.ArgError(arg, "no value")
		}
		c.Charge(formatSteps)
		l, verb, rest := c.parseFormatSpec(format)
		c.convert(&b, l, verb, arg)
		format = rest
	}
	c.Return(b.Value())
}

// formatSteps is the cost of one conversion.
const formatSteps = 20

// parseFormatSpec reads a conversion, starting after its %.
func (c *Call) parseFormatSpec(format string) (l formatSpec, verb string, rest string) {
	at := 0
	for ; at < len(format) && strings.IndexByte("-+ #0", format[at]) >= 0; at++ {
		switch format[at] {
		case '-':
			l.leftAlign = true
		case '+':
			l.plusSign = true
		case ' ':
			l.spaceSign = true
		case '#':
			l.alternateForm = true
		case '0':
			l.zeroPad = true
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

func (c *Call) convert(b *StringBuilder, l formatSpec, verb string, arg int) {
	switch verb {
	case "c", "d", "i", "o", "u", "x", "X", "e", "E", "f", "g", "G":
		f := c.Number(arg)
		b.Reserve(l.lenMax(f))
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
			c.ChargeStrict(l.steps(f, verb[0]))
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
		c.ChargeStrict(len(s) / bytesPerStep)
		s, _, _ = strings.Cut(s, "\x00")
		b.Reserve(len(s) + l.width)
		b.Bytes = l.text(b.Bytes, s)
	default:
		c.Errorf("invalid option '%%%s' to 'format'", verb)
	}
}

// steps returns the cost of formatting a float with this spec.
func (fs formatSpec) steps(f float64, verb byte) int {
	const quickMax = 17 // the highest precision that needs no arbitrary-precision arithmetic
	if verb == 'f' || fs.precision > quickMax || fs.alternateForm {
		digits := max(fs.precision, 0)
		return exactSteps(f, digits) + digits // which are copied several times
	}
	return workOfFloat
}

// lenMax returns the largest number of bytes that f can take with this spec.
func (fs formatSpec) lenMax(f float64) int {
	size := max(fs.width, fs.precision, 0) + 32 // a sign, a point, an exponent, and 20 digits without a precision
	if math.Abs(f) >= 1e15 {
		size += 309 // digits of %f
	}
	return size
}

// quote adds a text between quotes.
func (c *Call) quote(b *StringBuilder, s string) {
	c.Charge(len(s) / scanBytesPerStep)
	c.ChargeStrict(len(s))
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
