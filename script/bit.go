package script

import (
	"math"
	"math/bits"

	"github.com/redoubt-db/redoubt/script/lua"
)

// addBit adds the table bit: operations on 32 bits, whose results are signed.
func addBit(s *lua.State) {
	lib := s.NewTable(0, 0)
	s.Register(lib,
		lua.NamedFunction{Name: "tobit", Func: func(c *lua.Call) { returnBits(c, bitsOf(c, 1)) }},
		lua.NamedFunction{Name: "bnot", Func: func(c *lua.Call) { returnBits(c, ^bitsOf(c, 1)) }},
		lua.NamedFunction{Name: "band", Func: foldBits(func(a, b uint32) uint32 { return a & b })},
		lua.NamedFunction{Name: "bor", Func: foldBits(func(a, b uint32) uint32 { return a | b })},
		lua.NamedFunction{Name: "bxor", Func: foldBits(func(a, b uint32) uint32 { return a ^ b })},
		lua.NamedFunction{Name: "lshift", Func: shiftBits(func(a, n uint32) uint32 { return a << n })},
		lua.NamedFunction{Name: "rshift", Func: shiftBits(func(a, n uint32) uint32 { return a >> n })},
		lua.NamedFunction{Name: "arshift", Func: shiftBits(func(a, n uint32) uint32 { return uint32(int32(a) >> n) })},
		lua.NamedFunction{Name: "rol", Func: shiftBits(func(a, n uint32) uint32 { return bits.RotateLeft32(a, int(n)) })},
		lua.NamedFunction{Name: "ror", Func: shiftBits(func(a, n uint32) uint32 { return bits.RotateLeft32(a, -int(n)) })},
		lua.NamedFunction{Name: "bswap", Func: func(c *lua.Call) { returnBits(c, bits.ReverseBytes32(bitsOf(c, 1))) }},
		lua.NamedFunction{Name: "tohex", Func: bitToHex},
	)
	s.Globals().SetText("bit", lib.Value())
}

// bitsOf returns an argument modulo 2^32, rounded to the nearest integer with ties to even. Adding
// 1.5·2^52 moves these bits to the low end of the float. For very large arguments the result is as
// meaningless as in Redis.
func bitsOf(c *lua.Call, i int) uint32 {
	f := c.Number(i)
	if f != f {
		return 0
	}
	return uint32(math.Float64bits(f + 3<<51))
}

func returnBits(c *lua.Call, b uint32) { c.Return(lua.Int(int(int32(b)))) }

func foldBits(f func(a, b uint32) uint32) lua.Function {
	return func(c *lua.Call) {
		v := bitsOf(c, 1)
		for i := 2; i <= c.Len(); i++ {
			v = f(v, bitsOf(c, i))
		}
		c.Charge(stepsPerBits * c.Len())
		returnBits(c, v)
	}
}

func shiftBits(f func(a, n uint32) uint32) lua.Function {
	return func(c *lua.Call) {
		c.Charge(stepsPerBits)
		v := bitsOf(c, 1)
		returnBits(c, f(v, bitsOf(c, 2)&31))
	}
}

// bitToHex returns the last hexadecimal digits of a number: eight, or as many as the second
// argument says. If that is negative, the digits are capital letters.
func bitToHex(c *lua.Call) {
	v := bitsOf(c, 1)
	n := 8
	digits := "0123456789abcdef"
	if c.Len() >= 2 {
		n = int(int32(bitsOf(c, 2)))
	}
	if n < 0 {
		n, digits = -n, "0123456789ABCDEF"
	}
	text := make([]byte, min(n, 8))
	for i := len(text) - 1; i >= 0; i-- {
		text[i] = digits[v&15]
		v >>= 4
	}
	c.Return(c.NewBytes(text))
}
