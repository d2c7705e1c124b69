package script

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/redoubt-db/redoubt/script/lua"
)

// addStruct adds the table struct, which packs values in the layout of C structs.
func addStruct(s *lua.State) {
	lib := s.NewTable(0, 0)
	s.Register(lib,
		lua.NamedFunction{Name: "pack", Func: structPack},
		lua.NamedFunction{Name: "unpack", Func: structUnpack},
		lua.NamedFunction{Name: "size", Func: structSize},
	)
	s.Globals().SetText("struct", lib.Value())
}

const (
	integerSizeMax = 32
	alignmentMax   = 8 // the largest alignment of any type, which a ! without a number sets
)

// structFormatReader reads a format such as ">!4 i2 Bc0". Most fields have a letter and a size.
// Between them, other characters change the byte order and the alignment.
type structFormatReader struct {
	*lua.Call
	format       string
	bigEndian    bool // the default is little endian, as for Redis on x86-64
	alignmentMax int  // the largest alignment of a field
}

func formatOf(c *lua.Call) structFormatReader {
	return structFormatReader{Call: c, format: c.Text(1), alignmentMax: 1}
}

// next reads a letter and the size of its field. ok is false at the end of the format, or at a zero
// byte.
func (f *structFormatReader) next() (letter byte, size int, ok bool) {
	if f.format == "" || f.format[0] == 0 {
		return 0, 0, false
	}
	f.Charge(stepsPerField)
	f.ChargeStrict(workOfField)
	letter = f.format[0]
	f.format = f.format[1:]
	switch letter {
	case 'b', 'B', 'x':
		size = 1
	case 'h', 'H':
		size = 2
	case 'l', 'L', 'T', 'd':
		size = 8
	case 'f':
		size = 4
	case 'c':
		size = f.number(1)
	case 'i', 'I':
		if size = f.number(4); size > integerSizeMax {
			f.Errorf("integral size %d is larger than limit of %d", size, integerSizeMax)
		}
	}
	return letter, size, true
}

// number reads the digits after a letter, or returns fallback if there are none.
func (f *structFormatReader) number(fallback int) int {
	if f.format == "" || f.format[0]-'0' > 9 {
		return fallback
	}
	n := 0
	for f.format != "" && f.format[0]-'0' <= 9 {
		f.ChargeStrict(1)
		digit := int(f.format[0] - '0')
		if n > (math.MaxInt32-digit)/10 {
			f.Errorf("integral size overflow")
		}
		n = 10*n + digit
		f.format = f.format[1:]
	}
	return n
}

// control handles a character that is not a field.
func (f *structFormatReader) control(letter byte) {
	switch letter {
	case ' ':
	case '>':
		f.bigEndian = true
	case '<':
		f.bigEndian = false
	case '!':
		f.alignmentMax = f.number(alignmentMax)
		if f.alignmentMax <= 0 || f.alignmentMax&(f.alignmentMax-1) != 0 {
			f.Errorf("alignment %d is not a power of 2", f.alignmentMax)
		}
	default:
		f.ArgError(1, "invalid format option '"+string([]byte{letter})+"'")
	}
}

// padding returns how many bytes are between a position and the next field.
func (f *structFormatReader) padding(at int, letter byte, size int) int {
	if size == 0 || letter == 'c' {
		return 0
	}
	size = min(size, f.alignmentMax)
	return (size - at&(size-1)) & (size - 1)
}

func structSize(c *lua.Call) {
	f, total := formatOf(c), 0
	for {
		letter, size, ok := f.next()
		if !ok {
			break
		}
		total += f.padding(total, letter, size)
		switch {
		case letter == 's':
			c.ArgError(1, "option 's' has no fixed size")
		case letter == 'c' && size == 0:
			c.ArgError(1, "option 'c0' has no fixed size")
		case !isAlphanumeric(letter):
			f.control(letter)
		}
		total += size
	}
	c.Return(lua.Int(total))
}

func isAlphanumeric(c byte) bool { return c-'0' < 10 || c|0x20-'a' < 26 }

func structPack(c *lua.Call) {
	f, b := formatOf(c), c.NewBuffer()
	arg := 1
	for {
		letter, size, ok := f.next()
		if !ok {
			break
		}
		b.Add(strings.Repeat("\x00", f.padding(len(b.Bytes), letter, size)))
		switch letter {
		case 'b', 'B', 'h', 'H', 'l', 'L', 'T', 'i', 'I':
			arg++
			b.Add(string(f.packInteger(f.numberOf(arg), size)))
		case 'x':
			b.AddByte(0)
		case 'f':
			arg++
			v := math.Float32bits(float32(f.numberOf(arg)))
			if v&^(1<<31) > 0xff<<23 {
				v = 0xffc00000
			}
			b.Add(string(f.order(binary.BigEndian.AppendUint32(nil, v))))
		case 'd':
			arg++
			v := math.Float64bits(f.numberOf(arg))
			if v&^(1<<63) > 0x7ff<<52 {
				v = nanBits
			}
			b.Add(string(f.order(binary.BigEndian.AppendUint64(nil, v))))
		case 'c', 's':
			arg++
			text := f.textOf(arg)
			if size == 0 {
				size = len(text)
			}
			if len(text) < size {
				c.ArgError(arg+1, "string too short") // Redis counts the argument before it checks the string
			}
			c.Charge(size / bytesPerStep)
			b.Add(text[:size])
			if letter == 's' {
				b.AddByte(0)
			}
		default:
			f.control(letter)
		}
	}
	c.Return(b.Value())
}

// numberOf returns an argument as a number. For the first missing argument, Redis' error says "nil"
// instead of "no value".
func (f *structFormatReader) numberOf(arg int) float64 {
	if arg == f.Len()+1 {
		f.ArgError(arg, "number expected, got nil")
	}
	return f.Number(arg)
}

func (f *structFormatReader) textOf(arg int) string {
	if arg == f.Len()+1 {
		f.ArgError(arg, "string expected, got nil")
	}
	return f.Text(arg)
}

// packInteger packs the lowest 64 bits of a number. A longer field begins with zeros, even if the
// number is negative.
func (f *structFormatReader) packInteger(v float64, size int) []byte {
	n := uint64(lua.ToInt(v))
	if v > 0 {
		n = lua.ToUnsigned(v)
	}
	bytes := make([]byte, size)
	for i := size - 1; i >= 0; i-- {
		bytes[i] = byte(n)
		n >>= 8
	}
	return f.order(bytes)
}

// order converts between big endian and the byte order of the format, in place.
func (f *structFormatReader) order(bytes []byte) []byte {
	if !f.bigEndian {
		for i, j := 0, len(bytes)-1; i < j; i, j = i+1, j-1 {
			bytes[i], bytes[j] = bytes[j], bytes[i]
		}
	}
	return bytes
}

func structUnpack(c *lua.Call) {
	f, data := formatOf(c), c.Text(2)
	at := c.OptInt(3, 1)
	if at == 0 {
		c.ArgError(3, "offset must be 1 or greater")
	}
	at--
	check := func(size int) {
		if at < 0 || size < 0 || size > len(data) || at > len(data)-size {
			c.ArgError(2, "data string too short")
		}
	}
	if c.Strict() {
		c.PinAll()
	}
	var values []lua.Value
	for {
		letter, size, ok := f.next()
		if !ok {
			break
		}
		at += f.padding(at, letter, size)
		check(size)
		if len(values)+4 > luaStackMax {
			c.Errorf("stack overflow (too many results)")
		}
		field := []byte(nil)
		if letter != 'c' {
			field = f.order([]byte(data[at : at+size]))
		}
		switch letter {
		case 'b', 'B', 'h', 'H', 'l', 'L', 'T', 'i', 'I':
			values = append(values, unpackInteger(field, letter >= 'a'))
		case 'x':
		case 'f':
			values = append(values, lua.Number(float64(math.Float32frombits(binary.BigEndian.Uint32(field)))))
		case 'd':
			values = append(values, lua.Number(math.Float64frombits(binary.BigEndian.Uint64(field))))
		case 'c':
			if size == 0 { // the value before it is the size, and is not returned
				size = f.previous(values)
				values = values[:len(values)-1]
				check(size)
			}
			values = append(values, c.NewSubstring(data[at:at+size]))
		case 's':
			size = strings.IndexByte(data[at:], 0)
			if size < 0 {
				c.ChargeStrict((len(data) - at) / bytesOfCommandsStep)
				c.Errorf("unfinished string in data")
			}
			values = append(values, c.NewSubstring(data[at:at+size]))
			size++
		default:
			f.control(letter)
		}
		at += size
	}
	c.GrowStrict(len(values) * bytesOfResult)
	for _, v := range values {
		c.Push(v)
	}
	c.Push(lua.Int(at + 1))
}

// previous returns the last value as a size.
func (f *structFormatReader) previous(values []lua.Value) int {
	if len(values) > 0 {
		if n, ok := f.ToNumber(values[len(values)-1]); ok {
			return int(lua.ToUnsigned(n)) // numbers above 2^63-1 become negative
		}
	}
	f.Errorf("format 'c0' needs a previous size")
	return 0
}

// unpackInteger uses the last 64 bits of a field. In a longer field, it looks for the sign bit
// where Redis on x86-64 does.
func unpackInteger(field []byte, signed bool) lua.Value {
	var n uint64
	for _, b := range field {
		n = n<<8 | uint64(b)
	}
	if !signed {
		return lua.Number(float64(n))
	}
	if mask := ^uint64(0) << ((8*len(field) - 1) & 63); n&mask != 0 {
		n |= mask
	}
	return lua.Number(float64(int64(n)))
}
