package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
)

// errFunctions: a payload of FUNCTION DUMP holds something other than libraries.
var errFunctions = errors.New("rdb: given type is not a function")

// AppendFunctions appends the payload that FUNCTION DUMP replies for libraries, given their code.
func AppendFunctions(dst []byte, codes []string) []byte {
	start := len(dst)
	e := encoder{dst: dst}
	for _, code := range codes {
		e.dst = append(e.dst, byte(opFunction))
		e.string([]byte(code))
	}
	e.dst = binary.LittleEndian.AppendUint16(e.dst, Version)
	return binary.LittleEndian.AppendUint64(e.dst, checksum(0, e.dst[start:]))
}

// DecodeFunctionsWithin reads such a payload, of a version up to newest. It returns ErrLimit if the
// libraries take more than limit bytes in total.
func DecodeFunctionsWithin(newest int, limit uint64, payload []byte) (codes []string, err error) {
	if len(payload) < footerBytes {
		return nil, ErrVersion
	}
	body, footer := payload[:len(payload)-footerBytes], payload[len(payload)-footerBytes:]
	if int(binary.LittleEndian.Uint16(footer)) > newest {
		return nil, ErrVersion
	}
	if checksum(0, payload[:len(payload)-8]) != binary.LittleEndian.Uint64(footer[2:]) {
		return nil, ErrChecksum
	}
	// Read the libraries as a file that contains nothing else.
	file := append([]byte("REDIS0010"), body...)
	file = append(file, byte(opEnd))
	file = binary.LittleEndian.AppendUint64(file, 0)
	all := keyMemoryBudget{limits: FileLimits{Key: limit}}
	err = readFile(all.limits, limit, bytes.NewReader(file), Visitor{Function: func(code []byte) error {
		if err := all.spendString(uint64(len(code))); err != nil {
			return err
		}
		codes = append(codes, string(code))
		return nil
	}, Key: func(Key) error { return errFunctions }})
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, errFunctions
	}
	return codes, err
}
