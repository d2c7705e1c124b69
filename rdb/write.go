package rdb

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
)

// fileBuffer is the number of bytes that a Writer collects before it writes them.
const fileBuffer = 64 << 10

// listWholeMax is the length of the longest list that a Writer encodes in one piece, counting its
// nodes meanwhile. The nodes of a longer list are counted first, so that they need not all be in
// memory.
const listWholeMax = 1 << 10

// Writer writes a file. Its memory does not grow with the values.
type Writer struct {
	w          io.Writer
	rdbVersion int
	encoder    encoder
	checksum   uint64
	selectedDB int
	err        error // the first error of w
}

// NewWriter begins a file. The version is Version, VersionFields or VersionValkey. aux holds
// alternating names and values of Redis' auxiliary fields, such as "redis-ver" and "ctime".
func NewWriter(w io.Writer, version int, aux ...string) *Writer {
	out := &Writer{w: w, rdbVersion: version, selectedDB: -1}
	out.encoder.flushDst = out.flush
	out.encoder.dst = fmt.Appendf(nil, "%s%04d", magic, version)
	if version == VersionValkey {
		out.encoder.dst = fmt.Appendf(nil, "%s%03d", magicValkey, version)
	}
	for i := 0; i+1 < len(aux); i += 2 {
		out.aux(aux[i], []byte(aux[i+1]))
	}
	return out
}

// Database begins a database. The counts of keys, and of those with a deadline, may be estimates; a
// reader allocates memory by them.
func (w *Writer) Database(db, keys, volatile int) {
	w.selectDB(db)
	w.encoder.dst = append(w.encoder.dst, byte(opSize))
	w.encoder.length(uint64(keys))
	w.encoder.length(uint64(volatile))
}

func (w *Writer) selectDB(db int) {
	if db != w.selectedDB {
		w.encoder.dst = append(w.encoder.dst, byte(opDB))
		w.encoder.length(uint64(db))
		w.selectedDB = db
	}
}

// Key adds a key. The keys of a database should follow each other. ErrVersion means that the file's
// version has no encoding for the value; the file is useless then.
func (w *Writer) Key(k Key) error {
	kind := w.kindInFile(kindOf(k.Value))
	if err := w.beginKey(k, kind); err != nil {
		return err
	}
	if kind == kindHashValkey {
		w.encoder.length(uint64(len(k.Value.Hash)))
		w.encoder.valkeyFields(k.Value.Hash)
	} else {
		w.encoder.value(k.Value)
	}
	w.encoder.spill()
	return w.err
}

// kindInFile replaces the only encoding that differs between the two servers.
func (w *Writer) kindInFile(kind encodingByte) encodingByte {
	if kind == kindHashTTL && w.rdbVersion == VersionValkey {
		return kindHashValkey
	}
	return kind
}

// valkeyFields appends the fields of a kindHashValkey: see readValkey.
func (e *encoder) valkeyFields(fields []Field) {
	for _, f := range fields {
		e.string(f.Name)
		e.string(f.Value)
		e.fixed(uint64(cmp.Or(f.Deadline, -1)))
		e.spill()
	}
}

func (w *Writer) beginKey(k Key, kind encodingByte) error {
	if kind == kindHashTTL && w.rdbVersion < VersionFields {
		return fmt.Errorf("key %q has fields with deadlines: %w", k.Name, ErrVersion)
	}
	if kind == kindStream2 {
		kind = w.encoder.streamKind(k.Value.Stream)
	}
	w.selectDB(k.DB)
	if k.Deadline != 0 {
		w.encoder.dst = append(w.encoder.dst, byte(opDeadline))
		w.encoder.fixed(uint64(k.Deadline))
	}
	w.encoder.dst = append(w.encoder.dst, byte(kind))
	w.encoder.string(k.Name)
	return nil
}

// Function adds a library of functions. They come before all keys.
func (w *Writer) Function(code []byte) error {
	w.encoder.dst = append(w.encoder.dst, byte(opFunction))
	w.encoder.string(code)
	return w.err
}

// Close ends the file. It does not close the underlying writer.
func (w *Writer) Close() error {
	w.encoder.dst = append(w.encoder.dst, byte(opEnd))
	sum := checksum(w.checksum, w.encoder.dst)
	w.encoder.dst = binary.LittleEndian.AppendUint64(w.encoder.dst, sum)
	w.flush()
	return w.err
}

func (w *Writer) flush() {
	w.checksum = checksum(w.checksum, w.encoder.dst)
	if w.err == nil {
		_, w.err = w.w.Write(w.encoder.dst)
	}
	w.encoder.dst = w.encoder.dst[:0]
	if cap(w.encoder.dst) > bufferReuseMax {
		w.encoder.dst = nil
	}
}

// bufferReuseMax is the size of the largest buffer that a Writer reuses.
const bufferReuseMax = 1 << 20
