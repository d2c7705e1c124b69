package rdb

import (
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
)

// redisVectorSet is the body of a dump of Redis 8.6, after
//
//	VADD k REDUCE 2 VALUES 3 1 2 3 b SETATTR {}
//	VADD k REDUCE 2 VALUES 3 3 0 0 a
const redisVectorSet = "0781bde72da2bb1eb400020202020250010203020305c30f18043acd133f3ae0050300bf200f003f" +
	"050161050005027f7f0207020202800100000002010220020102813ddbd1b00000000002813f3504f3401cc471" +
	"05016205027b7d05027f2a0207020102800100000002010220020202813ddbd1b00000000002813f72dce84069b1e900"

func redisVectorSetValue() *VectorSetValue {
	return &VectorSetValue{Quantization: vectorInt8, Dim: 2, InputDim: 3, Links: 16, Members: []VectorMember{
		{Name: []byte("a"), Components: []byte{127, 127}, Attributes: []byte{}, Norm: 2.4494898319244385, Range: 0.7071067690849304},
		{Name: []byte("b"), Components: []byte{127, 42}, Attributes: []byte("{}"), Norm: 3.6514837741851807, Range: 0.9486832618713379},
	}}
}

func TestVectorSetOfRedis(t *testing.T) {
	for _, test := range []struct {
		name, old, replacement string
		want                   error
	}{
		{"unchanged", "", "", nil},
		{"another projection matrix", "3acd133f", "3acd123f", ErrModule},
		{"an unknown quantization", "025001", "025003", ErrModule},
		{"a newer graph", "028001000000", "028002000000", ErrModule},
		{"a member twice", "050162", "050161", ErrCorrupt},
		{"a short vector", "05027f2a", "05017f", ErrCorrupt},
		{"too few members", "b40002020202", "b40002020203", ErrCorrupt},
		{"no dimensions", "b4000202", "b4000200", ErrCorrupt},
	} {
		body, _ := hex.DecodeString(strings.Replace(redisVectorSet, test.old, test.replacement, 1))
		v, err := decodeBody(Version, body, noLimits, true)
		if !errors.Is(err, test.want) || err == nil && !reflect.DeepEqual(v.VectorSet, redisVectorSetValue()) {
			t.Errorf("%s: %+v, %v, want %v", test.name, v, err, test.want)
		}
	}
}
