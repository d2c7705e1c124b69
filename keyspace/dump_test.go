package keyspace

import (
	"encoding/binary"
	"errors"
	"hash/crc64"
	"reflect"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/rdb"
)

// compressedDump returns a dump of a string of about n equal bytes, compressed as much as possible.
func compressedDump(n int) []byte {
	const copied = 264 // bytes that three bytes of the dump copy
	times := n / copied
	b := binary.BigEndian.AppendUint32([]byte{0, 0xc3, 0x80}, uint32(2+3*times))
	b = binary.BigEndian.AppendUint32(append(b, 0x80), uint32(1+copied*times))
	b = append(append(b, 0, 'x'), slices.Repeat([]byte{0xe0, 0xff, 0}, times)...)
	return withDumpFooter(b, rdb.Version)
}

// withDumpFooter returns the body of a dump with its version and checksum.
func withDumpFooter(b []byte, version uint16) []byte {
	b = binary.LittleEndian.AppendUint16(b, version)
	jones := crc64.MakeTable(0x95ac9329ac4bc9b5)
	return binary.LittleEndian.AppendUint64(b, ^crc64.Update(^uint64(0), jones, b))
}

// TestRestoreRefusesLargeContent: a request of 12 MB must not make a value that is too large for
// reading a snapshot.
func TestRestoreRefusesLargeContent(t *testing.T) {
	r := newRig(t, 1)
	for _, c := range []struct {
		bytes int
		want  error
	}{{1 << 20, nil}, {1 << 30, ErrDump}} {
		r.apply(1000, func(tx *Tx) {
			if _, err := tx.ParseDump(compressedDump(c.bytes)); !errors.Is(err, c.want) {
				t.Errorf("a dump that comes to %d bytes: %v, want %v", c.bytes, err, c.want)
			}
		})
	}
}

// Release 0.13.0 refuses such a stream, so all members must until the version is raised.
func TestDumpWithIDTimesWaitsForItsVersion(t *testing.T) {
	r := newRig(t, 1)
	once := &rdb.StreamOnce{Seconds: 5, Most: 5, HasTimes: true}
	payload := rdb.AppendPlainDump(nil, &rdb.Value{Type: rdb.Stream, Stream: &rdb.StreamValue{Once: once}})
	for semantics, want := range map[SemanticsVersion]error{SemanticsOfIDTimes - 1: ErrDump, SemanticsOfIDTimes: nil} {
		r.space.SetSemantics(semantics)
		r.apply(1000, func(tx *Tx) {
			if _, err := tx.ParseDump(payload); !errors.Is(err, want) {
				t.Errorf("with semantics %d: %v, want %v", semantics, err, want)
			}
		})
	}
}

// TestNewerDumps: RESTORE accepts dumps of newer versions of Redis, and of Valkey.
func TestNewerDumps(t *testing.T) {
	const text, valkeyHash, functions = "\x00\x01x", "\x16\x01\x01f\x01v\xff\xff\xff\xff\xff\xff\xff\xff", "\xf5\x01x"
	r := newRig(t, 1)
	for _, c := range []struct {
		version     uint16
		body        string
		before, now error // SemanticsOfNewerDumps
	}{
		{12, text, nil, nil}, {13, text, nil, nil}, {80, text, nil, nil}, {81, text, ErrDumpSum, nil}, {999, text, ErrDumpSum, nil},
		{1000, text, ErrDumpSum, ErrDumpSum}, {6, valkeyHash, ErrDump, nil}, {81, functions, ErrDumpSum, nil},
		{10, "\x63", ErrDump, ErrDump}, {17, "\x63", ErrDump, &UnknownTypeError{Kind: 99, Version: 17}},
		{81, "\x17", ErrDumpSum, &UnknownTypeError{Kind: 23, Version: 81}},
	} {
		for semantics, want := range map[SemanticsVersion]error{SemanticsOfNewerDumps - 1: c.before, SemanticsOfNewerDumps: c.now} {
			r.space.SetSemantics(semantics)
			r.apply(1000, func(tx *Tx) {
				_, err := tx.ParseDump(withDumpFooter([]byte(c.body), c.version))
				if c.body == functions {
					_, err = tx.ParseLibraries(withDumpFooter([]byte(c.body), c.version))
				}
				if !reflect.DeepEqual(err, want) {
					t.Errorf("%q of version %d, with semantics %d: %v, want %v", c.body, c.version, semantics, err, want)
				}
			})
		}
	}
}
