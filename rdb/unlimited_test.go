package rdb

import "math"

func Decode(payload []byte) (*Value, error) { return DecodeUpTo(VersionMax, payload, math.MaxUint64) }

func DecodeFunctions(payload []byte) ([]string, error) {
	return DecodeFunctionsWithin(VersionMax, math.MaxUint64, payload)
}

func AppendDump(dst []byte, v *Value) []byte { return new(Dumper).Append(dst, v) }
