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
func (p *msgpackEncoder) head(first byte, size int, n uint64) {
	p.Reserve(9)
	p.Bytes = append(p.Bytes, first)
	switch size {
	case 1:
		p.Bytes = append(p.Bytes, byte(n))
	case 2:
		p.Bytes = binary.BigEndian.AppendUint16(p.Bytes, uint16(n))
	case 4:
		p.Bytes = binary.BigEndian.AppendUint32(p.Bytes, uint32(n))
	case 8:
		p.Bytes = binary.BigEndian.AppendUint64(p.Bytes, n)
	}
}

func (p *msgpackEncoder) value(v lua.Value, depth int) {
	p.Charge(stepsPerElement)
	switch v.Kind() {
	case lua.KindNumber:
		f, _ := v.Number()
		p.number(f)
	case lua.KindString:
		s, _ := v.Text()
		p.text(s)
	case lua.KindBoolean:
		if v.Truth() {
			p.AddByte(0xc3)
		} else {
			p.AddByte(0xc2)
		}
	case lua.KindTable:
		if depth < packDepthMax {
			p.table(v.Table(), depth+1)
			return
		}
		p.AddByte(0xc0)
	default:
		p.AddByte(0xc0)
	}
}

func (p *msgpackEncoder) number(f float64) {
	n := lua.ToInt(f)
	switch {
	case float64(n) != f || math.IsInf(f, 0):
		if small := float32(f); float64(small) == f {
			p.head(0xca, 4, uint64(math.Float32bits(small)))
		} else if f != f {
			p.head(0xcb, 8, nanBits)
		} else {
			p.head(0xcb, 8, math.Float64bits(f))
		}
	case n >= 0 && n < 128:
		p.AddByte(byte(n))
	case n >= 0 && n <= math.MaxUint8:
		p.head(0xcc, 1, uint64(n))
	case n >= 0 && n <= math.MaxUint16:
		p.head(0xcd, 2, uint64(n))
	case n >= 0 && n <= math.MaxUint32:
		p.head(0xce, 4, uint64(n))
	case n >= 0:
		p.head(0xcf, 8, uint64(n))
	case n >= -32:
		p.AddByte(byte(n))
	case n >= math.MinInt8:
		p.head(0xd0, 1, uint64(n))
	case n >= math.MinInt16:
		p.head(0xd1, 2, uint64(n))
	case n >= math.MinInt32:
		p.head(0xd2, 4, uint64(n))
	default:
		p.head(0xd3, 8, uint64(n))
	}
}

// nanBits are the bits of the only NaN that Redis produces, the result of 0/0.
const nanBits = 0xfff8 << 48

func (p *msgpackEncoder) text(s string) {
	switch n := uint64(len(s)); {
	case n < 32:
		p.AddByte(0xa0 | byte(n))
	case n <= math.MaxUint8:
		p.head(0xd9, 1, n)
	case n <= math.MaxUint16:
		p.head(0xda, 2, n)
	default:
		p.head(0xdb, 4, n)
	}
	p.Charge(len(s) / bytesPerStep)
	p.Add(s)
}

// table packs an array if the keys are 1 to n, and a map otherwise.
func (p *msgpackEncoder) table(t *lua.Table, depth int) {
	keys, array := 0, true
	largest := 0.0
	for key, _, _ := t.Next(lua.Nil); !key.IsNil(); key, _, _ = t.Next(key) {
		p.Charge(1)
		keys++
		f, ok := key.Number()
		array = array && ok && f > 0 && f == math.Floor(f)
		largest = max(largest, f)
	}
	if array && largest == float64(keys) {
		p.length(0x90, 0xdc, keys)
		for i := 1; i <= keys; i++ {
			p.value(t.GetInt(i), depth)
		}
		return
	}
	p.length(0x80, 0xde, keys)
	for key, v, _ := t.Next(lua.Nil); !key.IsNil(); key, v, _ = t.Next(key) {
		p.value(key, depth)
		p.value(v, depth)
	}
}

// length appends the length of a table. A length up to 15 is part of the type byte; a larger one
// follows one of two other type bytes.
func (p *msgpackEncoder) length(short, long byte, n int) {
	switch {
	case n < 16:
		p.AddByte(short | byte(n))
	case n <= math.MaxUint16:
		p.head(long, 2, uint64(n))
	default:
		p.head(long+1, 4, uint64(n))
	}
}
