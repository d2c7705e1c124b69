package rdb

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	"github.com/redoubt-db/redoubt/resp/integer"
)

// Collections up to these sizes are written in their compact encodings. The limits are Redis'
// defaults.
const (
	intsetMax        = 512 // members of a set of numbers
	hashPackMax      = 512 // fields
	hashPackBytesMax = 64  // of a name or a value
	zsetPackMax      = 128 // members
	zsetPackBytesMax = 64  // of a name
	listNodeBytesMax = 8 << 10
	listPlainMin     = 1 << 30 // an element of this size or more has a plain node of its own, without a listpack
)

// listItemHead is the overhead that Redis adds to an element's size when it checks whether the
// element fits into a node.
const listItemHead = 8

// Containers of a node of a quicklist.
const (
	nodePlain  = 1
	nodePacked = 2
)

// intTextMax is the length of the longest string that is tried as an integer.
const intTextMax = 11

// footerBytes are the version and the checksum at the end of a payload.
const footerBytes = 2 + 8

// Dumper reuses the compression table across payloads, because allocating it takes far longer than
// encoding a short payload. The zero value is ready for use, by one goroutine at a time.
type Dumper struct{ lzf lzfCompressor }

// Append appends the payload that DUMP replies for v. If hashes and sets are in the same order,
// it equals the payload of Redis 7.0 with default settings, byte for byte. Redis 7.0 has no hashes
// with deadlines; they are written as Redis 7.4 does. v must meet the conditions in the comments of
// Value.
func (d *Dumper) Append(dst []byte, v *Value) []byte {
	e := encoder{lzf: d.lzf}
	dst = appendDump(dst, v, &e)
	d.lzf.hashTable, d.lzf.basePosition = e.lzf.hashTable, e.lzf.basePosition
	return dst
}

// AppendPlainDump is Dumper.Append without compression, for a payload that is read again soon:
// compression takes many times as long as the rest. It writes streams as described at
// Writer.KeepStreamState.
func AppendPlainDump(dst []byte, v *Value) []byte {
	return appendDump(dst, v, &encoder{noCompression: true, keepsStreamState: true})
}

func appendDump(dst []byte, v *Value, e *encoder) []byte {
	start, kind := len(dst), kindOf(v)
	if kind == kindStream2 {
		kind = e.streamKind(v.Stream)
	}
	e.dst = append(dst, byte(kind))
	e.value(v)
	version := uint16(Version)
	switch kind {
	case kindHashTTL, kindStream3:
		version = VersionFields
	case kindStream4:
		version = versionOnce
	}
	dst = binary.LittleEndian.AppendUint16(e.dst, version)
	return binary.LittleEndian.AppendUint64(dst, checksum(0, dst[start:]))
}

// encoder appends values to dst. Its other fields are reusable buffers.
type encoder struct {
	dst           []byte
	listpack      listpackWriter
	lzf           lzfCompressor
	streamNodeBuf []byte

	sampler       *compressionSampler // only a Writer has one
	noCompression bool                // nothing is compressed

	keepsStreamState bool // see Writer.KeepStreamState

	flushDst func() // empties dst before it grows large; nil if dst is to hold everything at the end
}

// spill empties dst between the elements of a value if it is large.
func (e *encoder) spill() {
	if e.flushDst != nil && len(e.dst) >= fileBuffer {
		e.flushDst()
	}
}

// kindOf chooses the encoding.
func kindOf(v *Value) encodingByte {
	switch v.Type {
	case String:
		return kindString
	case List:
		return kindQuicklist2
	case Set:
		if _, ok := numbers(v.Set); ok && v.Form != Table {
			return kindIntset
		}
		return kindSet
	case Hash:
		return kindOfHash(v.Hash, v.Form)
	case ZSet:
		if len(v.ZSet) > zsetPackMax || v.Form == Table {
			return kindZSet2
		}
		for _, m := range v.ZSet {
			if len(m.Name) > zsetPackBytesMax {
				return kindZSet2
			}
		}
		return kindZSetListpack
	case Stream:
		return kindStream2
	case JSON, Bloom, VectorSet:
		return kindModule2
	}
	panic(fmt.Sprintf("rdb: no type has the number %d", v.Type))
}

func kindOfHash(fields []Field, form Form) encodingByte {
	small := len(fields) <= hashPackMax && form != Table
	for _, f := range fields {
		if f.Deadline != 0 {
			return kindHashTTL
		}
		small = small && len(f.Name) <= hashPackBytesMax && len(f.Value) <= hashPackBytesMax
	}
	if small {
		return kindHashListpack
	}
	return kindHash
}

// numbers returns the members of a set as integers. It reports false if the set cannot be an
// intset.
func numbers(set [][]byte) ([]int64, bool) {
	if len(set) > intsetMax {
		return nil, false
	}
	out := make([]int64, len(set))
	for i, s := range set {
		v, ok := integer.Parse(s)
		if !ok {
			return nil, false
		}
		out[i] = v
	}
	return out, true
}

func (e *encoder) value(v *Value) {
	switch kindOf(v) {
	case kindString:
		e.string(v.String)
	case kindQuicklist2:
		e.list(v.List)
	case kindIntset:
		all, _ := numbers(v.Set)
		e.streamNodeBuf = appendIntset(e.streamNodeBuf[:0], all)
		e.string(e.streamNodeBuf)
	case kindSet:
		e.length(uint64(len(v.Set)))
		for _, s := range v.Set {
			e.string(s)
			e.spill()
		}
	case kindHashListpack:
		e.listpack.reset()
		for _, f := range v.Hash {
			e.listpack.add(f.Name)
			e.listpack.add(f.Value)
		}
		e.string(e.listpack.finish())
	case kindHash:
		e.length(uint64(len(v.Hash)))
		e.fields(v.Hash)
	case kindHashTTL:
		e.hashTTL(v.Hash)
	case kindZSetListpack:
		e.zsetPack(v.ZSet)
	case kindZSet2: // from last to first, as Redis does, which loads them faster in this order
		e.length(uint64(len(v.ZSet)))
		for i := len(v.ZSet) - 1; i >= 0; i-- {
			e.member(v.ZSet[i])
			e.spill()
		}
	case kindStream2:
		e.stream(v.Stream)
	case kindModule2:
		e.moduleValue(v)
	}
}

func (e *encoder) fields(fields []Field) {
	for _, f := range fields {
		e.string(f.Name)
		e.string(f.Value)
		e.spill()
	}
}

func (e *encoder) member(m Member) {
	e.string(m.Name)
	e.fixed(math.Float64bits(m.Score))
}

// length appends a number in as few bytes as it needs, the most significant first:
//
//	00nnnnnn, 01nnnnnn nnnnnnnn, 10000000 and 4 bytes, 10000001 and 8 bytes
func (e *encoder) length(n uint64) {
	switch {
	case n < 1<<6:
		e.dst = append(e.dst, byte(n))
	case n < 1<<14:
		e.dst = append(e.dst, 0x40|byte(n>>8), byte(n))
	case n < 1<<32:
		e.dst = binary.BigEndian.AppendUint32(append(e.dst, 0x80), uint32(n))
	default:
		e.dst = binary.BigEndian.AppendUint64(append(e.dst, 0x81), n)
	}
}

// fixed appends eight bytes.
func (e *encoder) fixed(n uint64) {
	e.dst = binary.LittleEndian.AppendUint64(e.dst, n)
}

// string appends a string: as an integer, compressed, or as it is.
//
//	11000000 to 11000010         a signed number of 1, 2 or 4 bytes, which follow
//	11000011                     the length compressed, the length, the compressed bytes
//	length                       the bytes
func (e *encoder) string(s []byte) {
	if len(s) <= intTextMax {
		if v, ok := integer.Parse(s); ok && fits(v, 4) {
			log := 0
			for !fits(v, 1<<log) {
				log++
			}
			e.dst = appendLittleEndian(append(e.dst, 0xc0|byte(log)), v, 1<<log)
			return
		}
	}
	if !e.noCompression {
		if compressed := e.sampler.compress(&e.lzf, s); compressed != nil {
			e.dst = append(e.dst, 0xc3)
			e.length(uint64(len(compressed)))
			e.length(uint64(len(s)))
			e.dst = append(e.dst, compressed...)
			return
		}
	}
	e.length(uint64(len(s)))
	e.dst = append(e.dst, s...)
}

// list appends the nodes that Redis would have after pushing the elements at the tail. The number
// of nodes comes first. So the nodes of a short list are encoded in a buffer of their own, and
// those of a long list are counted before they are encoded.
func (e *encoder) list(list [][]byte) {
	nodes := uint64(0)
	if e.flushDst != nil && len(list) > listWholeMax {
		for i := 0; i < len(list); nodes++ {
			i = e.packNode(list, i)
		}
		e.length(nodes)
		for i := 0; i < len(list); e.spill() {
			i = e.listNode(list, i)
		}
		return
	}
	all := encoder{dst: e.streamNodeBuf[:0], lzf: e.lzf, listpack: e.listpack, noCompression: e.noCompression}
	for i := 0; i < len(list); nodes++ {
		i = all.listNode(list, i)
	}
	e.streamNodeBuf = all.dst
	e.lzf = all.lzf
	e.listpack = all.listpack
	e.length(nodes)
	e.dst = append(e.dst, e.streamNodeBuf...)
}

// listNode appends the node that starts at the element from, and returns the index of the first
// element after the node.
func (e *encoder) listNode(list [][]byte, from int) (next int) {
	if len(list[from]) >= listPlainMin {
		e.length(nodePlain)
		e.string(list[from])
		return from + 1
	}
	next = e.packNode(list, from)
	e.length(nodePacked)
	e.string(e.listpack.finish())
	return next
}

// packNode fills listpack with the elements of the node that starts at from, and returns the index
// of the first element after the node.
func (e *encoder) packNode(list [][]byte, from int) (next int) {
	e.listpack.reset()
	for next = from; ; {
		if len(list[next]) < listPlainMin {
			e.listpack.add(list[next])
		}
		next++
		if next == len(list) || len(list[from]) >= listPlainMin || len(list[next]) >= listPlainMin ||
			e.listpack.size()+len(list[next])+listItemHead > listNodeBytesMax {
			return next
		}
	}
}

// hashTTL appends the earliest deadline, then the fields. Their deadlines count from one
// millisecond before the earliest; 0 means none.
func (e *encoder) hashTTL(fields []Field) {
	earliest := int64(math.MaxInt64)
	for _, f := range fields {
		if f.Deadline != 0 {
			earliest = min(earliest, f.Deadline)
		}
	}
	e.fixed(uint64(earliest))
	e.length(uint64(len(fields)))
	e.fieldsWithDeadlines(fields, earliest)
}

func (e *encoder) fieldsWithDeadlines(fields []Field, earliest int64) {
	for _, f := range fields {
		if f.Deadline == 0 {
			e.length(0)
		} else {
			e.length(uint64(f.Deadline - earliest + 1))
		}
		e.string(f.Name)
		e.string(f.Value)
		e.spill()
	}
}

func (e *encoder) zsetPack(members []Member) {
	e.listpack.reset()
	var buf [32]byte
	for _, m := range members {
		e.listpack.add(m.Name)
		if whole := int64(m.Score); math.Abs(m.Score) <= 1<<62 && float64(whole) == m.Score {
			e.listpack.addInt(whole)
		} else {
			e.listpack.add(appendScore(buf[:0], m.Score))
		}
	}
	e.string(e.listpack.finish())
}

// appendScore appends a number as C's %.17g does.
func appendScore(dst []byte, score float64) []byte {
	switch {
	case math.IsInf(score, 1):
		return append(dst, "inf"...)
	case math.IsInf(score, -1):
		return append(dst, "-inf"...)
	}
	return strconv.AppendFloat(dst, score, 'g', 17, 64)
}
