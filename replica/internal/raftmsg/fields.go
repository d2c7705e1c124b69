package raftmsg

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
)

// Constants of the encodings.
const (
	// ShardID is the number of the Raft group within a process, which has only one.
	ShardID = 1

	wireVersion = 210
	machineKind = 3 // a state machine that has its own files
)

// ErrMalformed is the error of all decoders.
var ErrMalformed = errors.New("raftmsg: malformed encoding")

// fieldReader iterates over protobuf fields.
type fieldReader struct {
	rest      []byte
	malformed bool

	number protowire.Number
	value  uint64 // of a varint field, otherwise 0
	bytes  []byte // of a length-delimited field, otherwise nil; it aliases the input
}

// next advances to the next field. It returns false at the end, or if the input is malformed.
func (r *fieldReader) next() bool {
	if len(r.rest) == 0 || r.malformed {
		return false
	}
	number, kind, n := protowire.ConsumeTag(r.rest)
	if n < 0 {
		r.malformed = true
		return false
	}
	r.number = number
	r.value = 0
	r.bytes = nil
	r.rest = r.rest[n:]
	switch kind {
	case protowire.VarintType:
		r.value, n = protowire.ConsumeVarint(r.rest)
	case protowire.BytesType:
		r.bytes, n = protowire.ConsumeBytes(r.rest)
	default:
		n = protowire.ConsumeFieldValue(number, kind, r.rest)
	}
	if n < 0 {
		r.malformed = true
		return false
	}
	r.rest = r.rest[n:]
	return true
}

// check records the error of a nested decoder.
func (r *fieldReader) check(err error) { r.malformed = r.malformed || err != nil }

func (r *fieldReader) err() error {
	if r.malformed {
		return ErrMalformed
	}
	return nil
}

func appendNumber(dst []byte, field protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, field, protowire.VarintType), v)
}

func appendBool(dst []byte, field protowire.Number, v bool) []byte {
	return appendNumber(dst, field, protowire.EncodeBool(v))
}

// appendLength begins a length-delimited field.
func appendLength(dst []byte, field protowire.Number, length int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, field, protowire.BytesType), uint64(length))
}

func appendBytes(dst []byte, field protowire.Number, b []byte) []byte {
	return append(appendLength(dst, field, len(b)), b...)
}
