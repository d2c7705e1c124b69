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
func (u *msgpackDecoder) take(n int) string {
	if n > len(u.input)-u.pos {
		u.Errorf("Missing bytes in input.")
	}
	u.pos += n
	return u.input[u.pos-n : u.pos]
}

// number reads a big-endian number of size bytes.
func (u *msgpackDecoder) number(size int) uint64 {
	var buf [8]byte
	copy(buf[8-size:], u.take(size))
	return binary.BigEndian.Uint64(buf[:])
}

func (u *msgpackDecoder) value(depth int) lua.Value {
	u.Charge(stepsPerElement)
	u.ChargeStrict(workOfField)
	switch first := u.take(1)[0]; {
	case first < 0x80:
		return lua.Int(int(first))
	case first >= 0xe0:
		return lua.Int(int(int8(first)))
	case first < 0x90:
		return u.pairs(int(first&15), depth+1)
	case first < 0xa0:
		return u.array(int(first&15), depth+1)
	case first < 0xc0:
		return u.NewSubstring(u.take(int(first & 31)))
	default:
		return u.long(first, depth)
	}
}

// long reads a value whose first byte has only its type.
func (u *msgpackDecoder) long(first byte, depth int) lua.Value {
	switch first {
	case 0xc0:
		return lua.Nil
	case 0xc2, 0xc3:
		return lua.Bool(first == 0xc3)
	case 0xca:
		return lua.Number(float64(math.Float32frombits(uint32(u.number(4)))))
	case 0xcb:
		return lua.Number(math.Float64frombits(u.number(8)))
	case 0xcc, 0xcd, 0xce, 0xcf:
		return lua.Int(int(u.number(1 << (first - 0xcc)))) // numbers above 2^63-1 become negative
	case 0xd0, 0xd1, 0xd2, 0xd3:
		size := 1 << (first - 0xd0)
		unused := 64 - 8*size
		return lua.Int(int(int64(u.number(size)<<unused) >> unused))
	case 0xd9, 0xda, 0xdb:
		return u.NewSubstring(u.take(int(u.number(1 << (first - 0xd9)))))
	case 0xdc, 0xdd:
		return u.array(int(u.number(2<<(first-0xdc))), depth+1)
	case 0xde, 0xdf:
		return u.pairs(int(u.number(2<<(first-0xde))), depth+1)
	}
	u.Errorf("Bad data format in input.")
	return lua.Nil
}

// tooDeep reports whether Redis' stack would overflow at a depth. Each level has two values there.
func (u *msgpackDecoder) tooDeep(depth int) bool { return 1+u.valuesUnpacked+2*depth > luaStackMax }

func (u *msgpackDecoder) array(n, depth int) lua.Value {
	if u.tooDeep(depth) {
		u.Errorf("stack overflow (in function mp_decode_to_lua_array)")
	}
	t := u.NewTable(0, 0)
	for i := 1; i <= n; i++ {
		t.SetInt(i, u.value(depth))
	}
	return t.Value()
}

func (u *msgpackDecoder) pairs(n, depth int) lua.Value {
	if u.tooDeep(depth) {
		u.Errorf("stack overflow (%s)", tooManyValues)
	}
	t := u.NewTable(0, 0)
	for range n {
		key := u.value(depth)
		v := u.value(depth)
		if f, ok := key.Number(); ok && f != f {
			u.Throw(u.NewString("table index is NaN"))
		} else if key.IsNil() {
			u.Throw(u.NewString("table index is nil"))
		}
		t.Set(key, v)
	}
	return t.Value()
}
