package search

import (
	"encoding/binary"
	"math"
)

// Shards of different releases exchange parts, so the encoding only changes with its format number.
// Integers are uvarints, numbers are 8 bytes of IEEE 754 in little-endian order, and a text or a
// list follows its length. JSON would not do, because it has neither binary strings nor NaN.
//
//	part   format, slots, index, definition, 0, results
//	       format, slots, index, definition, 1, documents, list of words, list of documents
//	hits   total, list of: key, score, sort key, one value for each distance, list of: name, value
//	value  array, kind, then nothing, a number and its text, a text, or a list of values
const partFormat = 1

const errPart Error = "ERR the reply of a shard is damaged, or of a newer format"

// Encode returns the part as it is sent.
func (p *Part) Encode() []byte {
	var e partEncoder
	e.integer(partFormat)
	e.text(p.Slots)
	e.text(p.Index)
	e.text(p.Definition)
	if p.Statistics == nil {
		e.integer(0)
		return append(e, p.results...)
	}
	e.integer(1)
	e.integer(p.Statistics.Documents)
	for _, list := range [][]int{p.Statistics.Words, p.Statistics.WithWord} {
		e.integer(len(list))
		for _, n := range list {
			e.integer(n)
		}
	}
	return e
}

// DecodePart is the inverse of Encode. The part aliases b. Its results are checked by the merge.
func DecodePart(b []byte) (p Part, err error) {
	defer recoverError(&err)
	d := &partDecoder{rest: b, reserve: func(int) {}}
	if d.integer() != partFormat {
		return p, errPart
	}
	p.Slots = d.text()
	p.Index = d.text()
	p.Definition = d.text()
	if d.integer() == 0 {
		p.results = d.rest
		return p, nil
	}
	p.Statistics = &Statistics{Documents: d.integer(), Words: d.integers(), WithWord: d.integers()}
	return p, nil
}

// hitsPart returns the part for some hits out of a total.
func hitsPart(total int, hits []*hit, properties func(i int) []Property) Part {
	var e partEncoder
	e.integer(total)
	e.integer(len(hits))
	for i, h := range hits {
		e.text(string(h.key))
		e.number(h.score)
		e.value(h.sortKey)
		for _, distance := range h.distances {
			e.value(distance)
		}
		e.integer(len(properties(i)))
		for _, p := range properties(i) {
			e.text(p.Name)
			e.value(p.Value)
		}
	}
	return Part{results: e}
}

type partEncoder []byte

func (e *partEncoder) integer(n int) { *e = binary.AppendUvarint(*e, uint64(n)) }
func (e *partEncoder) number(n float64) {
	*e = binary.LittleEndian.AppendUint64(*e, math.Float64bits(n))
}

func (e *partEncoder) text(s string) {
	e.integer(len(s))
	*e = append(*e, s...)
}

func (e *partEncoder) value(v Value) {
	e.text(v.Array)
	switch e.integer(int(v.Kind)); v.Kind {
	case NumberValue:
		e.number(v.Number)
		e.text(v.Text)
	case TextValue:
		e.text(v.Text)
	case ListValue:
		e.integer(len(v.List))
		for _, item := range v.List {
			e.value(item)
		}
	}
}

// partDecoder panics with errPart if its input is invalid.
type partDecoder struct {
	rest    []byte
	reserve func(bytes int)
}

// resultsDecoder counts the memory of what it decodes toward the limit of source.
func resultsDecoder(source Source, p Part) *partDecoder {
	return &partDecoder{p.results, source.Reserve}
}

func resultsDecoders(source Source, parts []Part) (list []*partDecoder) {
	for _, p := range parts {
		list = append(list, resultsDecoder(source, p))
	}
	return list
}

// partIntegerMax keeps the sum over all shards from overflowing.
const partIntegerMax = 1 << 48

func (d *partDecoder) integer() int {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 || n > partIntegerMax {
		panic(errPart)
	}
	d.rest = d.rest[size:]
	return int(n)
}

func (d *partDecoder) integers() (list []int) {
	for range d.length() {
		list = append(list, d.integer())
	}
	return list
}

// length reads the length of a text or a list.
func (d *partDecoder) length() int {
	n := d.integer()
	if n > len(d.rest) {
		panic(errPart)
	}
	return n
}

func (d *partDecoder) take(n int) (b []byte) {
	if n > len(d.rest) {
		panic(errPart)
	}
	b, d.rest = d.rest[:n], d.rest[n:]
	return b
}

func (d *partDecoder) number() float64 {
	return math.Float64frombits(binary.LittleEndian.Uint64(d.take(8)))
}

func (d *partDecoder) text() string {
	b := d.take(d.length())
	d.reserve(len(b))
	return string(b)
}

func (d *partDecoder) value(depth int) (v Value) {
	d.reserve(v.size())
	array := d.text()
	switch kind := d.integer(); {
	case kind == int(NullValue):
	case kind == int(NumberValue):
		v = Value{Kind: NumberValue, Number: d.number(), Text: d.text()}
	case kind == int(TextValue):
		v = textValue(d.text())
	case kind == int(ListValue) && depth < depthMax:
		v.Kind = ListValue
		for range d.length() {
			v.List = append(v.List, d.value(depth+1))
		}
	default:
		panic(errPart)
	}
	v.Array = array
	return v
}

func (d *partDecoder) hit(distances int) *loadedHit {
	d.reserve(hitBytes)
	h := &loadedHit{hit: hit{key: []byte(d.text()), score: d.number(), sortKey: d.value(0)}}
	for range distances {
		h.distances = append(h.distances, d.value(0))
	}
	for range d.length() {
		h.properties = append(h.properties, Property{d.text(), d.value(0)})
	}
	return h
}
