// Package compress compresses backups. A stream is in the format of zstd or of S2, followed by the
// xxhash64 of the compressed bytes, big endian. The formats' own checksums have only 32 bits, and
// do not cover their headers.
package compress

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

const (
	sumBytes       = 8
	s2BlockBytes   = 256 << 10
	s2FirstByte    = 0xff // a zstd frame begins with 0x28
	windowBytes    = 1 << 20
	windowBytesMax = 64 << 20 // bounds the memory that a damaged header can ask for
)

// ErrDamaged means that a stream is not what a Writer wrote.
var ErrDamaged = errors.New("the compressed data are damaged or incomplete")

// Level is the trade-off between CPU time and size.
type Level int

// The levels.
const (
	// Fast is S2. It takes a third of the CPU time of zstd's fastest level, which would be most of
	// what a continuous backup costs a busy leader.
	Fast Level = iota + 1
	// Small is zstd.
	Small
)

// Writer compresses on the goroutine that calls it.
type Writer struct {
	out      io.Writer
	checksum *xxhash.Digest
	encoder  io.WriteCloser
}

// NewWriter returns a Writer. The stream is complete after Close.
func NewWriter(out io.Writer, level Level) (*Writer, error) {
	w := &Writer{out: out, checksum: xxhash.New()}
	if level == Fast {
		w.encoder = s2.NewWriter(io.MultiWriter(out, w.checksum), s2.WriterConcurrency(1), s2.WriterBlockSize(s2BlockBytes))
		return w, nil
	}
	var err error
	w.encoder, err = zstd.NewWriter(io.MultiWriter(out, w.checksum), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(windowBytes), zstd.WithEncoderCRC(false))
	return w, err
}

func (w *Writer) Write(p []byte) (int, error) { return w.encoder.Write(p) }

// Close ends the stream. It does not close the underlying writer.
func (w *Writer) Close() error {
	if err := w.encoder.Close(); err != nil {
		return err
	}
	_, err := w.out.Write(binary.BigEndian.AppendUint64(nil, w.checksum.Sum64()))
	return err
}

// Reader decompresses on the goroutine that calls it. The data are verified only when it has
// returned io.EOF.
type Reader struct {
	frame   frameReader
	decoder io.Reader
}

// NewReader returns a Reader for a stream that extends to the end of in.
func NewReader(in io.Reader) (*Reader, error) {
	r := &Reader{frame: frameReader{in: bufio.NewReaderSize(in, 64<<10), checksum: xxhash.New()}}
	first, err := r.frame.in.Peek(1)
	if err != nil && err != io.EOF {
		return nil, err
	}
	if len(first) == 1 && first[0] == s2FirstByte {
		r.decoder = s2.NewReader(&r.frame, s2.ReaderAllocBlock(s2BlockBytes))
		return r, nil
	}
	r.decoder, err = zstd.NewReader(&r.frame, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytesMax))
	return r, err
}

func (r *Reader) Read(p []byte) (int, error) {
	n, err := r.decoder.Read(p)
	switch {
	case err == nil, err == io.EOF && r.frame.err == io.EOF:
		return n, err
	case r.frame.err != nil && r.frame.err != io.EOF:
		return n, r.frame.err
	}
	return n, fmt.Errorf("%w: %v", ErrDamaged, err)
}

// frameReader returns a stream without its checksum. It returns io.EOF only if that is right.
type frameReader struct {
	in       *bufio.Reader
	checksum *xxhash.Digest
	err      error // repeated by all further calls
}

func (f *frameReader) Read(p []byte) (int, error) {
	if f.err != nil {
		return 0, f.err
	}
	ahead, err := f.in.Peek(min(len(p)+sumBytes, f.in.Size()))
	switch {
	case err != nil && err != io.EOF:
		f.err = err
	case len(ahead) > sumBytes || len(p) == 0:
		n := copy(p, ahead[:max(0, len(ahead)-sumBytes)])
		f.checksum.Write(p[:n])
		return f.in.Discard(n)
	case len(ahead) == sumBytes && binary.BigEndian.Uint64(ahead) == f.checksum.Sum64():
		f.err = io.EOF
	default:
		f.err = fmt.Errorf("%w: the checksum is wrong", ErrDamaged)
	}
	return 0, f.err
}
