package rdb

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// With "rdbcompression lz4" or "zstd", Valkey 9.2 compresses a whole file into one frame, after an
// envelope of seven bytes:
//
//	"VCS", version 1, codec, 0, kind of stream 1
const (
	magicCompressed = "VCS"
	envelopeLZ4     = magicCompressed + "\x01\x01\x00\x01"
	envelopeZstd    = magicCompressed + "\x01\x02\x00\x01"
)

// isCompressed reports whether the next bytes are an envelope.
func isCompressed(in *bufio.Reader) bool {
	head, _ := in.Peek(len(magicCompressed)) // the next read gets the error
	return string(head) == magicCompressed
}

// readCompressed reads the rest of the input, and passes the file in it to read.
func readCompressed(in *bufio.Reader, read func(*bufio.Reader) error) error {
	envelope := make([]byte, len(envelopeLZ4))
	if _, err := io.ReadFull(in, envelope); err != nil {
		return frameError(err)
	}
	var frame io.Reader
	switch string(envelope) {
	case envelopeLZ4:
		frame = lz4.NewReader(in)
	case envelopeZstd:
		decoder, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return err
		}
		defer decoder.Close()
		frame = decoder
	default:
		return fmt.Errorf("%w: the compression %q is unknown; save the file with rdbcompression yes", ErrVersion, envelope)
	}
	file := bufio.NewReaderSize(frameReader{frame}, fileBuffer)
	if err := read(file); err != nil {
		return err
	}
	_, err := file.ReadByte() // the frame's checksum comes last, and the file has none of its own
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err == nil:
		return corrupt("bytes follow a compressed file")
	}
	return err
}

// frameReader returns the errors of a decompressor as ErrCorrupt.
type frameReader struct{ frame io.Reader }

func (r frameReader) Read(b []byte) (int, error) {
	n, err := r.frame.Read(b)
	if err != nil && err != io.EOF {
		err = frameError(err)
	}
	return n, err
}

func frameError(err error) error { return corrupt("the file cannot be decompressed: %v", err) }
