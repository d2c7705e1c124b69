package rdb

import (
	"bufio"
	"errors"
	"io"
)

// Redis cannot load our vector sets, which have no graph, and we cannot write its definitions of
// search indexes. A file that left them out would lose them at a restore, and a file that had them
// as keys would not load in Redis at all. So they are in auxiliary fields, which Redis skips:
//
//	redoubt-file     a piece of a nested RDB file that has one key; an empty piece ends that file
//	redoubt-index    a command that defines an index or an alias, as the DUMP of a list
const (
	auxNestedFile   = "redoubt-file"
	auxIndexCommand = "redoubt-index"
)

// IndexCommand adds a command that defines a search index or an alias. Redis ignores it.
func (w *Writer) IndexCommand(args [][]byte) error {
	w.aux(auxIndexCommand, AppendPlainDump(nil, &Value{Type: List, List: args}))
	return w.err
}

func (w *Writer) aux(name string, value []byte) {
	w.encoder.dst = append(w.encoder.dst, byte(opAux))
	w.encoder.string([]byte(name))
	w.encoder.string(value)
	w.encoder.spill()
}

// Nested adds the keys that write passes to its argument, in a form that Redis ignores.
func (w *Writer) Nested(write func(*Writer) error) error {
	inner := NewWriter(nestedWriter{w}, w.rdbVersion)
	inner.encoder.noCompression = true // the pieces are compressed
	if err := write(inner); err != nil {
		return err
	}
	if err := inner.Close(); err != nil {
		return err
	}
	w.aux(auxNestedFile, nil)
	return w.err
}

// nestedWriter writes the pieces of a nested file.
type nestedWriter struct{ outer *Writer }

func (n nestedWriter) Write(piece []byte) (int, error) {
	if len(piece) > 0 {
		n.outer.aux(auxNestedFile, piece)
	}
	return len(piece), n.outer.err
}

// nestedReader reads the pieces of a nested file.
type nestedReader struct {
	outer    *byteSource
	unread   []byte
	hasEnded bool
}

func (n *nestedReader) Read(dst []byte) (int, error) {
	if len(n.unread) == 0 && !n.hasEnded {
		if err := n.nextPiece(); err != nil {
			return 0, err
		}
	}
	if n.hasEnded {
		return 0, io.EOF
	}
	count := copy(dst, n.unread)
	n.unread = n.unread[count:]
	return count, nil
}

func (n *nestedReader) nextPiece() error {
	n.outer.usedBytes = 0
	op, err := n.outer.byte()
	if err != nil {
		return err
	}
	if encodingByte(op) != opAux {
		return corrupt("a nested file has no end")
	}
	name, err := n.outer.string()
	if err != nil {
		return err
	}
	if string(name) != auxNestedFile {
		return corrupt("a nested file has no end")
	}
	n.unread, err = n.outer.string()
	n.hasEnded = err == nil && len(n.unread) == 0
	return err
}

// readAux handles an auxiliary field whose name and value have been read.
func readAux(s *byteSource, name, value []byte, visit *Visitor) error {
	switch {
	case string(name) == auxNestedFile:
		return readNested(s, value, visit)
	case string(name) == auxIndexCommand && visit.IndexCommand != nil:
		v, err := DecodeUpTo(VersionMax, value, uint64(len(value)))
		if err != nil {
			return err
		}
		if len(v.List) < 2 {
			return corrupt("the definition of an index has no name")
		}
		return visit.IndexCommand(v.List)
	case visit.Aux != nil:
		return visit.Aux(name, value)
	}
	return nil
}

// readNested visits the keys of the nested file that begins with firstPiece.
func readNested(s *byteSource, firstPiece []byte, visit *Visitor) error {
	if s.isNested || len(firstPiece) == 0 {
		return corrupt("a nested file is misplaced")
	}
	if s.nestedBuffer == nil {
		s.nestedBuffer = bufio.NewReaderSize(nil, fileBuffer)
	}
	s.nestedBuffer.Reset(&nestedReader{outer: s, unread: firstPiece})
	inner := newFileSource(s.limits, s.expandBytesLeft, s.nestedBuffer)
	inner.isNested = true
	if err := readParts(inner, visit); err != nil {
		return err
	}
	s.expandBytesLeft = min(s.expandBytesLeft, inner.expandBytesLeft)
	_, err := s.nestedBuffer.ReadByte()
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err == nil:
		return corrupt("bytes follow a nested file")
	}
	return err
}
