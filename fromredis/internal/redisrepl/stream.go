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

// Step is one unit of the stream. Offsets count the bytes of the stream:
//
//	from 100  SELECT 3            no commands; database 3 is selected afterwards
//	from 123  SET a 1             one command
//	from 150  MULTI, ..., EXEC    all commands of the transaction, together
//	from 300  PING                no commands: the server is alive
//	from 314  REPLCONF GETACK *   no commands; the server asks for the replica's offset
type Step struct {
	From, To uint64
	DB       uint32 // selected after the step
	Commands []redisdir.Command
	WantsAck bool // the server wants an acknowledgement as soon as the step is applied
}

var errStream = errors.New("the stream is not one of commands")

// Stream reads the steps of a stream.
type Stream struct {
	in   *bufio.Reader
	from *countingReader
	base uint64 // offset minus the bytes consumed
	db   uint32

	commandBytesMax int64 // see Source.CommandBytesMax
	renames         redisdir.Renames
}

// countingReader counts the bytes that were read.
type countingReader struct {
	io.Reader
	n      uint64
	failed bool // the input has ended, or cannot be read
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += uint64(n)
	c.failed = c.failed || err != nil
	return n, err
}

// NewStream returns a Stream that begins at offset, with database db selected.
func NewStream(in io.Reader, offset uint64, db uint32) *Stream {
	from := &countingReader{Reader: in}
	return (&Stream{in: bufio.NewReaderSize(from, bufferBytes), from: from, commandBytesMax: math.MaxInt64}).setOffset(offset, db)
}

// setOffset sets the offset of the next byte.
func (s *Stream) setOffset(offset uint64, db uint32) *Stream {
	s.base, s.db = offset-s.bytesConsumed(), db
	return s
}

// bytesConsumed returns how many bytes were taken out of the buffer.
func (s *Stream) bytesConsumed() uint64 { return s.from.n - uint64(s.in.Buffered()) }

// Offset returns where the next step begins.
func (s *Stream) Offset() uint64 { return s.base + s.bytesConsumed() }

// More reports whether the next step has begun to arrive.
func (s *Stream) More() bool { return s.in.Buffered() > 0 }

// Next reads a step. The caller owns the commands.
func (s *Stream) Next() (Step, error) {
	step := Step{From: s.Offset()}
	inMulti, remaining := false, s.commandBytesMax
	for {
		args, err := redisdir.ReadCommandWithin(remaining, s.in)
		switch {
		case errors.Is(err, redisdir.ErrFormat):
			return step, fmt.Errorf("%w: at place %d", errStream, s.Offset())
		case err != nil:
			return step, err
		case len(args) == 0:
			return step, errStream
		}
		done := !inMulti
		remaining -= redisdir.Size(args)
		switch name := s.renames.Undo(args); name {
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
				step.Commands = append(step.Commands, redisdir.Command{DB: int(s.db), Args: args})
			}
		}
		if err != nil || done {
			step.To, step.DB = s.Offset(), s.db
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
	s.db = uint32(db)
	return nil
}
