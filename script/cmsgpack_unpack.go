package script

import (
	"encoding/binary"
	"math"

	"github.com/redoubt-db/redoubt/script/lua"
)

// unpackMsgpack returns at most limit values, starting at offset. If there is a limit or an offset,
// the first result is the offset after the last value, or -1 at the end of the text.
func unpackMsgpack(c *lua.Call, limit, offset int) {
	text := c.Text(1)
	if offset < 0 || limit < 0 {
		c.Errorf("Invalid request to unpack with offset of %d and limit of %d.", offset, len(text))
	}
	if offset > len(text) {
		c.Errorf("Start offset %d greater than input length %d.", offset, len(text))
	}
	all := limit == 0 && offset == 0
	if all {
		limit = math.MaxInt
	}
	c.PinAll()
	u := msgpackDecoder{Call: c, input: text, pos: offset}
	var values []lua.Value
	for u.pos < len(text) && len(values) < limit {
		if len(values)+2 > luaStackMax {
			c.Errorf("stack overflow (%s)", tooManyValues)
		}
		u.valuesUnpacked = len(values)
		values = append(values, u.value(0))
	}
	c.GrowStrict(len(values) * bytesOfResult)
	if !all {
		next := u.pos
		if next == len(text) {
			next = -1
		}
		c.Push(lua.Int(next))
	}
	for _, v := range values {
		c.Push(v)
	}
}

const tooManyValues = "too many return values at once; use unpack_one or unpack_limit instead."

type msgpackDecoder struct {
	*lua.Call
	input          string
	pos            int
	valuesUnpacked int // number of values unpacked before this one: they are on Redis' stack too, and reduce the possible depth
}

// take returns the next bytes.
func (d *msgpackDecoder) take(n int) string {
	if n > len(d.input)-d.pos {
		d.Errorf("Missing bytes in input.")
	}
	d.pos += n
	return d.input[d.pos-n : d.pos]
}

// number reads a big-endian number of size bytes.
func (d *msgpackDecoder) number(size int) uint64 {
	var buf [8]byte
	copy(buf[8-size:], d.take(size))
	return binary.BigEndian.Uint64(buf[:])
}

func (d *msgpackDecoder) value(depth int) lua.Value {
	d.Charge(stepsPerElement)
	d.ChargeStrict(workOfField)
	switch first := d.take(1)[0]; {
	case first < 0x80:
		return lua.Int(int(first))
	case first >= 0xe0:
		return lua.Int(int(int8(first)))
	case first < 0x90:
		return d.pairs(int(first&15), depth+1)
	case first < 0xa0:
		return d.array(int(first&15), depth+1)
	case first < 0xc0:
		return d.NewSubstring(d.take(int(first & 31)))
	default:
		return d.long(first, depth)
	}
}

// long reads a value whose first byte has only its type.
func (d *msgpackDecoder) long(first byte, depth int) lua.Value {
	switch first {
	case 0xc0:
		return lua.Nil
	case 0xc2, 0xc3:
		return lua.Bool(first == 0xc3)
	case 0xca:
		return lua.Number(float64(math.Float32frombits(uint32(d.number(4)))))
	case 0xcb:
		return lua.Number(math.Float64frombits(d.number(8)))
	case 0xcc, 0xcd, 0xce, 0xcf:
		return lua.Int(int(d.number(1 << (first - 0xcc)))) // numbers above 2^63-1 become negative
	case 0xd0, 0xd1, 0xd2, 0xd3:
		size := 1 << (first - 0xd0)
		unused := 64 - 8*size
		return lua.Int(int(int64(d.number(size)<<unused) >> unused))
	case 0xd9, 0xda, 0xdb:
		return d.NewSubstring(d.take(int(d.number(1 << (first - 0xd9)))))
	case 0xdc, 0xdd:
		return d.array(int(d.number(2<<(first-0xdc))), depth+1)
	case 0xde, 0xdf:
		return d.pairs(int(d.number(2<<(first-0xde))), depth+1)
	}
	d.Errorf("Bad data format in input.")
	return lua.Nil
}

// tooDeep reports whether Redis' stack would overflow at a depth. Each level has two values there.
func (d *msgpackDecoder) tooDeep(depth int) bool { return 1+d.valuesUnpacked+2*depth > luaStackMax }

func (d *msgpackDecoder) array(n, depth int) lua.Value {
	if d.tooDeep(depth) {
		d.Errorf("stack overflow (in function mp_decode_to_lua_array)")
	}
	t := d.NewTable(0, 0)
	for i := 1; i <= n; i++ {
		t.SetInt(i, d.value(depth))
	}
	return t.Value()
}

func (d *msgpackDecoder) pairs(n, depth int) lua.Value {
	if d.tooDeep(depth) {
		d.Errorf("stack overflow (%s)", tooManyValues)
	}
	t := d.NewTable(0, 0)
	for range n {
		key := d.value(depth)
		v := d.value(depth)
		if f, ok := key.Number(); ok && f != f {
			d.Throw(d.NewString("table index is NaN"))
		} else if key.IsNil() {
			d.Throw(d.NewString("table index is nil"))
		}
		t.Set(key, v)
	}
	return t.Value()
}
