package rdb

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
)

// The value of a module's type is the ID of that type, and a list of numbers and strings. The ID
// has nine characters of six bits each, and a version of ten bits.
const (
	moduleAlphabet    = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	moduleVersionBits = 10

	nameJSON  = "ReJSON-RL"
	nameBloom = "MBbloom--"
)

// Versions of these types.
const (
	jsonTree     = 0 // RedisJSON 1
	jsonTextAux  = 2 // the text, followed by an index
	jsonText     = 3 // RedisJSON 2, and Redis 8.0 to 8.6
	jsonCBOR     = 4 // Redis 8.8
	bloomVersion = 4
)

// BloomValue is a Bloom filter.
type BloomValue struct {
	Options   uint32 // RedisBloom's bits
	Expansion uint32
	Layers    []BloomLayer // at least one, oldest first
}

// BloomLayer is one of the filters in a BloomValue.
type BloomLayer struct {
	Capacity, Items        uint64
	ErrorRate, BitsPerItem float64
	Hashes                 uint32
	Log2                   uint8 // if it is not 0, only 2^Log2 bits are used
	Bits                   []byte
}

// bloomHash64 is the option of all filters except the oldest, which have another hash function.
const bloomHash64 = 4

func moduleID(name string, version uint64) (id uint64) {
	for i := range len(name) {
		id = id<<6 | uint64(strings.IndexByte(moduleAlphabet, name[i]))
	}
	return id<<moduleVersionBits | version
}

// moduleReader reads the parts of a module's value. After an error it returns zeros.
type moduleReader struct {
	s   *byteSource
	err error
}

func (r *moduleReader) expect(op uint64) bool {
	if r.err != nil {
		return false
	}
	got, err := r.s.length()
	r.err = err
	if err == nil && got != op && !(op == moduleUnsigned && got == moduleSigned) {
		r.err = corrupt("a module's value has a part of the kind %d instead of %d", got, op)
	}
	return r.err == nil
}

func (r *moduleReader) number() (n uint64) {
	if r.expect(moduleUnsigned) {
		n, r.err = r.s.length()
	}
	return n
}

func (r *moduleReader) double() float64 {
	var bits uint64
	if r.expect(moduleDouble) {
		bits, r.err = r.s.fixed()
	}
	return math.Float64frombits(bits)
}

func (r *moduleReader) string() (b []byte) {
	if r.expect(moduleString) {
		b, r.err = r.s.string()
	}
	return b
}

// readModuleValue reads a value of kindModule2. If it is not a JSON document, a Bloom filter or a
// vector set in a known form, it is skipped, and the error is ErrModule.
func readModuleValue(s *byteSource, _ encodingByte) (*Value, error) {
	id, err := s.length()
	if err != nil {
		return nil, err
	}
	r := moduleReader{s: s}
	v := &Value{Type: JSON}
	known := true
	switch id {
	case moduleID(nameJSON, jsonText), moduleID(nameJSON, jsonTextAux):
		v.String = r.string()
	case moduleID(nameJSON, jsonTree):
		v.String = r.appendJSONTree(nil, 0)
	case moduleID(nameJSON, jsonCBOR):
		if b := r.string(); r.err == nil {
			v.String, known, r.err = jsonFromCBOR(s, b)
		}
	case moduleID(nameBloom, bloomVersion):
		v = &Value{Type: Bloom, Bloom: r.bloom()}
		known = v.Bloom.Options&bloomHash64 != 0
	case moduleID(nameVectorSet, vectorSetVersion), moduleID(nameBareVectorSet, vectorSetVersion):
		v = &Value{Type: VectorSet, VectorSet: r.vectorSet(id == moduleID(nameVectorSet, vectorSetVersion))}
		known = v.VectorSet != nil
	default:
		known = false
	}
	if r.err == nil {
		r.err = skipModuleData(s)
	}
	if r.err == nil && !known {
		r.err = ErrModule
	}
	if r.err != nil {
		return nil, r.err
	}
	return v, nil
}

// bloomLayersMax is more than a filter can have: the error rate of a further layer would be 0.
const bloomLayersMax = 1100

func (r *moduleReader) bloom() *BloomValue {
	r.number() // the sum of the layers' items
	n := r.number()
	f := &BloomValue{Options: uint32(r.number()), Expansion: uint32(r.number())}
	if r.err == nil && (n == 0 || n > bloomLayersMax) {
		r.err = corrupt("a Bloom filter has %d layers", n)
	}
	for ; n > 0 && r.err == nil; n-- {
		l := BloomLayer{Capacity: r.number(), ErrorRate: r.double(), Hashes: uint32(r.number()), BitsPerItem: r.double()}
		bits := r.number()
		l.Log2 = uint8(r.number())
		l.Bits = r.string()
		l.Items = r.number()
		if r.err == nil && bits != 8*uint64(len(l.Bits)) && (bits != 0 || l.Log2 == 0) {
			r.err = corrupt("a Bloom filter has %d bits in %d bytes", bits, len(l.Bits))
		}
		f.Layers = append(f.Layers, l)
	}
	return f
}

func (e *encoder) moduleNumbers(list ...uint64) {
	for _, n := range list {
		e.length(moduleUnsigned)
		e.length(n)
	}
}

func (e *encoder) moduleDouble(f float64) {
	e.length(moduleDouble)
	e.dst = binary.LittleEndian.AppendUint64(e.dst, math.Float64bits(f))
}

func (e *encoder) moduleString(b []byte) {
	e.length(moduleString)
	e.string(b)
	e.spill()
}

// moduleValue writes a JSON document, a Bloom filter or a vector set.
func (e *encoder) moduleValue(v *Value) {
	switch v.Type {
	case JSON:
		e.length(moduleID(nameJSON, jsonText))
		e.moduleString(v.String)
	case Bloom:
		f, items := v.Bloom, uint64(0)
		for i := range f.Layers {
			items += f.Layers[i].Items
		}
		e.length(moduleID(nameBloom, bloomVersion))
		e.moduleNumbers(items, uint64(len(f.Layers)), uint64(f.Options), uint64(f.Expansion))
		for _, l := range f.Layers {
			e.moduleNumbers(l.Capacity)
			e.moduleDouble(l.ErrorRate)
			e.moduleNumbers(uint64(l.Hashes))
			e.moduleDouble(l.BitsPerItem)
			e.moduleNumbers(8*uint64(len(l.Bits)), uint64(l.Log2))
			e.moduleString(l.Bits)
			e.moduleNumbers(l.Items)
		}
	case VectorSet:
		e.vectorSet(v.VectorSet)
	default:
		panic(fmt.Sprintf("rdb: type %d belongs to no module", v.Type))
	}
	e.length(moduleEnd)
}
