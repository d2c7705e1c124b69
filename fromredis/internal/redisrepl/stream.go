// Package redisrepl implements the replica side of the replication protocol of Redis and Valkey:
// first a full sync, then the stream of write commands.
package redisrepl

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/fromredis/redisdir"
)

// StreamStep is one unit of the stream. Offsets count the bytes of the stream:
//
//	from 100  SELECT 3            no commands; database 3 is selected afterwards
//	from 123  SET a 1             one command
//	from 150  MULTI, ..., EXEC    all commands of the transaction, together
//	from 300  PING                no commands: the server is alive
//	from 314  REPLCONF GETACK *   no commands; the server asks for the replica's offset
type StreamStep struct {
	StartOffset, EndOffset uint64
	SelectedDB             uint32 // selected after the step
	Commands               []redisdir.Command
	WantsAck               bool // the server wants an acknowledgement as soon as the step is applied
}

var errStream = errors.New("the stream is not one of commands")

// Stream reads the steps of a stream.
type Stream struct {
	in          *bufio.Reader
	byteCounter *countingReader
	baseOffset  uint64 // offset minus the bytes consumed
	selectedDB  uint32

	commandBytesMax int64 // see Source.CommandBytesMax
	commandRenames  redisdir.CommandRenames
}

// countingReader counts the bytes that were read.
type countingReader struct {
	io.Reader
	bytesRead uint64
	failed    bool // the input has ended, or cannot be read
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.bytesRead += uint64(n)
	c.failed = c.failed || err != nil
	return n, err
}

// NewStream returns a Stream that begins at offset, with database db selected.
func NewStream(in io.Reader, offset uint64, db uint32) *Stream {
	from := &countingReader{Reader: in}
	return (&Stream{in: bufio.NewReaderSize(from, bufferBytes), byteCounter: from, commandBytesMax: math.MaxInt64}).setOffset(offset, db)
}

// setOffset sets the offset of the next byte.
func (s *Stream) setOffset(offset uint64, db uint32) *Stream {
	s.baseOffset, s.selectedDB = offset-s.bytesConsumed(), db
	return s
}

// bytesConsumed returns how many bytes were taken out of the buffer.
func (s *Stream) bytesConsumed() uint64 { return s.byteCounter.bytesRead - uint64(s.in.Buffered()) }

// Offset returns where the next step begins.
func (s *Stream) Offset() uint64 { return s.baseOffset + s.bytesConsumed() }

// More reports whether the next step has begun to arrive.
func (s *Stream) More() bool { return s.in.Buffered() > 0 }

// Next reads a step. The caller owns the commands.
func (s *Stream) Next() (StreamStep, error) {
	step := StreamStep{StartOffset: s.Offset()}
	inMulti, remaining := false, s.commandBytesMax
	for {
		args, err := redisdir.ReadCommandWithin(remaining, s.in)
		switch {
		case errors.Is(err, redisdir.ErrFormat):
			return step, fmt.Errorf("%w: at offset %d", errStream, s.Offset())
		case err != nil:
			return step, err
		case len(args) == 0:
			return step, errStream
		}
		done := !inMulti
		remaining -= redisdir.Size(args)
		switch name := s.commandRenames.Undo(args); name {
		case "SELECT":
			err = s.selectDB(args)
		case "MULTI":
			inMulti, done = true, false
		case "EXEC":
			done = true
		case "REPLCONF":
			step.WantsAck = step.WantsAck || len(args) > 1 && strings.EqualFold(string(args[1]), "GETACK")
		default:
			if args = redisdir.Translate(name, args); args != nil {
				step.Commands = append(step.Commands, redisdir.Command{DB: int(s.selectedDB), Args: args})
			}
		}
		if err != nil || done {
			step.EndOffset, step.SelectedDB = s.Offset(), s.selectedDB
			return step, err
		}
	}
}

func (s *Stream) selectDB(args [][]byte) error {
	if len(args) != 2 {
		return errStream
	}
	db, err := strconv.ParseUint(string(args[1]), 10, 32)
	if err != nil || db > math.MaxInt32 {
		return fmt.Errorf("%w: there is no database %.20q", errStream, args[1])
	}
	s.selectedDB = uint32(db)
	return nil
}
