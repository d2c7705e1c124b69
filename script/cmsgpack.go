package script

import (
	"encoding/binary"
	"math"

	"github.com/redoubt-db/redoubt/script/lua"
)

// addMsgpack adds the table cmsgpack. Its format is MessagePack, without extensions and binary
// strings.
func addMsgpack(s *lua.State) {
	lib := s.NewTable(0, 0)
	s.Register(lib,
		lua.NamedFunction{Name: "pack", Func: msgpackPack},
		lua.NamedFunction{Name: "unpack", Func: func(c *lua.Call) { unpackMsgpack(c, 0, 0) }},
		lua.NamedFunction{Name: "unpack_one", Func: func(c *lua.Call) { unpackMsgpack(c, 1, int(int32(c.OptInt(2, 0)))) }},
		lua.NamedFunction{Name: "unpack_limit", Func: func(c *lua.Call) {
			unpackMsgpack(c, int(int32(c.Int(2))), int(int32(c.OptInt(3, 0))))
		}},
	)
	lib.SetText("_NAME", lua.String("cmsgpack"))
	lib.SetText("_VERSION", lua.String("lua-cmsgpack 0.4.0"))
	lib.SetText("_COPYRIGHT", lua.String("Copyright (C) 2012, Salvatore Sanfilippo"))
	lib.SetText("_DESCRIPTION", lua.String("MessagePack C implementation for Lua"))
	s.Globals().SetText("cmsgpack", lib.Value())
}

// packDepthMax is how deeply tables may be nested. Deeper ones are packed as nil.
const packDepthMax = 16

func msgpackPack(c *lua.Call) {
	if c.Len() == 0 {
		c.ArgError(0, "MessagePack pack needs input.")
	}
	p := msgpackEncoder{c.NewBuffer()}
	for _, v := range c.Args() {
		p.value(v, 0)
	}
	c.Return(p.Value())
}

type msgpackEncoder struct{ lua.StringBuilder }

// head appends a type byte, followed by n as a big-endian number of size bytes.
func (e *msgpackEncoder) head(first byte, size int, n uint64) {
	e.Reserve(9)
	e.Bytes = append(e.Bytes, first)
	switch size {
	case 1:
		e.Bytes = append(e.Bytes, byte(n))
	case 2:
		e.Bytes = binary.BigEndian.AppendUint16(e.Bytes, uint16(n))
	case 4:
		e.Bytes = binary.BigEndian.AppendUint32(e.Bytes, uint32(n))
	case 8:
		e.Bytes = binary.BigEndian.AppendUint64(e.Bytes, n)
	}
}

func (e *msgpackEncoder) value(v lua.Value, depth int) {
	e.Charge(stepsPerElement)
	switch v.Kind() {
	case lua.KindNumber:
		f, _ := v.Number()
		e.number(f)
	case lua.KindString:
		s, _ := v.Text()
		e.text(s)
	case lua.KindBoolean:
		if v.Truth() {
			e.AddByte(0xc3)
		} else {
			e.AddByte(0xc2)
		}
	case lua.KindTable:
		if depth < packDepthMax {
			e.table(v.Table(), depth+1)
			return
		}
		e.AddByte(0xc0)
	default:
		e.AddByte(0xc0)
	}
}

func (e *msgpackEncoder) number(f float64) {
	n := lua.ToInt(f)
	switch {
	case float64(n) != f || math.IsInf(f, 0):
		if small := float32(f); float64(small) == f {
			e.head(0xca, 4, uint64(math.Float32bits(small)))
		} else if f != f {
			e.head(0xcb, 8, nanBits)
		} else {
			e.head(0xcb, 8, math.Float64bits(f))
		}
	case n >= 0 && n < 128:
		e.AddByte(byte(n))
	case n >= 0 && n <= math.MaxUint8:
		e.head(0xcc, 1, uint64(n))
	case n >= 0 && n <= math.MaxUint16:
		e.head(0xcd, 2, uint64(n))
	case n >= 0 && n <= math.MaxUint32:
		e.head(0xce, 4, uint64(n))
	case n >= 0:
		e.head(0xcf, 8, uint64(n))
	case n >= -32:
		e.AddByte(byte(n))
	case n >= math.MinInt8:
		e.head(0xd0, 1, uint64(n))
	case n >= math.MinInt16:
		e.head(0xd1, 2, uint64(n))
	case n >= math.MinInt32:
		e.head(0xd2, 4, uint64(n))
	default:
		e.head(0xd3, 8, uint64(n))
	}
}

// nanBits are the bits of the only NaN that Redis produces, the result of 0/0.
const nanBits = 0xfff8 << 48

func (e *msgpackEncoder) text(s string) {
	switch n := uint64(len(s)); {
	case n < 32:
		e.AddByte(0xa0 | byte(n))
	case n <= math.MaxUint8:
		e.head(0xd9, 1, n)
	case n <= math.MaxUint16:
		e.head(0xda, 2, n)
	default:
		e.head(0xdb, 4, n)
	}
	e.Charge(len(s) / bytesPerStep)
	e.Add(s)
}

// table packs an array if the keys are 1 to n, and a map otherwise.
func (e *msgpackEncoder) table(t *lua.Table, depth int) {
	keys, array := 0, true
	largest := 0.0
	for key, _, _ := t.Next(lua.Nil); !key.IsNil(); key, _, _ = t.Next(key) {
		e.Charge(1)
		keys++
		f, ok := key.Number()
		array = array && ok && f > 0 && f == math.Floor(f)
		largest = max(largest, f)
	}
	if array && largest == float64(keys) {
		e.length(0x90, 0xdc, keys)
		for i := 1; i <= keys; i++ {
			e.value(t.GetInt(i), depth)
		}
		return
	}
	e.length(0x80, 0xde, keys)
	for key, v, _ := t.Next(lua.Nil); !key.IsNil(); key, v, _ = t.Next(key) {
		e.value(key, depth)
		e.value(v, depth)
	}
}

// length appends the length of a table. A length up to 15 is part of the type byte; a larger one
// follows one of two other type bytes.
func (e *msgpackEncoder) length(short, long byte, n int) {
	switch {
	case n < 16:
		e.AddByte(short | byte(n))
	case n <= math.MaxUint16:
		e.head(long, 2, uint64(n))
	default:
		e.head(long+1, 4, uint64(n))
	}
}
