package rdb

import (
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
	w       io.Writer
	version int
	e       encoder
	sum     uint64
	db      int
	err     error // the first error of w
}

// NewWriter begins a file. The version is Version or VersionFields. aux holds alternating names and
// values of Redis' auxiliary fields, such as "redis-ver" and "ctime".
func NewWriter(w io.Writer, version int, aux ...string) *Writer {
	out := &Writer{w: w, version: version, db: -1}
	out.e.drain = out.flush
	out.e.dst = fmt.Appendf(nil, "%s%04d", magic, version)
	for i := 0; i+1 < len(aux); i += 2 {
		out.e.dst = append(out.e.dst, byte(opAux))
		out.e.string([]byte(aux[i]))
		out.e.string([]byte(aux[i+1]))
	}
	return out
}

// Database begins a database. The counts of keys, and of those with a deadline, may be estimates; a
// reader allocates memory by them.
func (w *Writer) Database(db, keys, volatile int) {
	w.selectDB(db)
	w.e.dst = append(w.e.dst, byte(opSize))
	w.e.length(uint64(keys))
	w.e.length(uint64(volatile))
}

func (w *Writer) selectDB(db int) {
	if db != w.db {
		w.e.dst = append(w.e.dst, byte(opDB))
		w.e.length(uint64(db))
		w.db = db
	}
}

// Key adds a key. The keys of a database should follow each other. ErrVersion means that the file's
// version has no encoding for the value; the file is useless then.
func (w *Writer) Key(k Key) error {
	kind := kindOf(k.Value)
	if kind == kindHashTTL && w.version < VersionFields {
		return fmt.Errorf("key %q has fields with deadlines: %w", k.Name, ErrVersion)
	}
	w.selectDB(k.DB)
	if k.Deadline != 0 {
		w.e.dst = append(w.e.dst, byte(opDeadline))
		w.e.fixed(uint64(k.Deadline))
	}
	w.e.dst = append(w.e.dst, byte(kind))
	w.e.string(k.Name)
	w.e.value(k.Value)
	w.e.spill()
	return w.err
}

// Function adds a library of functions. They come before all keys.
func (w *Writer) Function(code []byte) error {
	w.e.dst = append(w.e.dst, byte(opFunction))
	w.e.string(code)
	return w.err
}

// Close ends the file. It does not close the underlying writer.
func (w *Writer) Close() error {
	w.e.dst = append(w.e.dst, byte(opEnd))
	sum := checksum(w.sum, w.e.dst)
	w.e.dst = binary.LittleEndian.AppendUint64(w.e.dst, sum)
	w.flush()
	return w.err
}

func (w *Writer) flush() {
	w.sum = checksum(w.sum, w.e.dst)
	if w.err == nil {
		_, w.err = w.w.Write(w.e.dst)
	}
	if w.e.dst = w.e.dst[:0]; cap(w.e.dst) > bufferReuseMax {
		w.e.dst = nil
	}
}

// bufferReuseMax is the size of the largest buffer that a Writer reuses.
const bufferReuseMax = 1 << 20
