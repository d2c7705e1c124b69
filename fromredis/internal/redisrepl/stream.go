// Package redisrepl follows a server of Redis or Valkey by the protocol that its replicas speak: first a copy of all data, then the stream of commands that
// change them.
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

// Step is what one piece of the stream stands for. Places count the bytes of the stream:
//
//	from 100  SELECT 3            no commands; database 3 is selected behind it
//	from 123  SET a 1             one command
//	from 150  MULTI, ..., EXEC    all commands of the transaction, together
//	from 300  PING                no commands: the server is there
//	from 314  REPLCONF GETACK *   no commands; the server asks how far its replica is
type Step struct {
	From, To uint64
	DB       uint32 // selected behind it
	Commands []redisdir.Command
	Asks     bool // the server wants to be told at once when the step is done
}

var errStream = errors.New("the stream is not one of commands")

// Stream reads the steps of a stream.
type Stream struct {
	in   *bufio.Reader
	from *counting
	base uint64 // place minus the bytes read
	db   uint32

	most    int64 // see Source.Most
	renames redisdir.Renames
}

// counting counts what was read.
type counting struct {
	io.Reader
	n      uint64
	failed bool // the input has ended, or cannot be read
}

func (c *counting) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += uint64(n)
	c.failed = c.failed || err != nil
	return n, err
}

// NewStream begins at a place where a database is selected.
func NewStream(in io.Reader, place uint64, db uint32) *Stream {
	from := &counting{Reader: in}
	return (&Stream{in: bufio.NewReaderSize(from, bufferBytes), from: from, most: math.MaxInt64}).at(place, db)
}

// at sets the place of the next byte.
func (s *Stream) at(place uint64, db uint32) *Stream {
	s.base, s.db = place-s.read(), db
	return s
}

// read returns how many bytes were taken out of the buffer.
func (s *Stream) read() uint64 { return s.from.n - uint64(s.in.Buffered()) }

// Place is where the next step begins.
func (s *Stream) Place() uint64 { return s.base + s.read() }

// More reports whether the next step has begun to arrive.
func (s *Stream) More() bool { return s.in.Buffered() > 0 }

// Next reads a step. The commands are the caller's.
func (s *Stream) Next() (Step, error) {
	step := Step{From: s.Place()}
	inside, room := false, s.most
	for {
		args, err := redisdir.ReadCommandWithin(room, s.in)
		switch {
		case errors.Is(err, redisdir.ErrFormat):
			return step, fmt.Errorf("%w: at place %d", errStream, s.Place())
		case err != nil:
			return step, err
		case len(args) == 0:
			return step, errStream
		}
		done := !inside
		room -= redisdir.Size(args)
		switch name := s.renames.Undo(args); name {
		case "SELECT":
			err = s.selected(args)
		case "MULTI":
			inside, done = true, false
		case "EXEC":
			done = true
		case "REPLCONF":
			step.Asks = step.Asks || len(args) > 1 && strings.EqualFold(string(args[1]), "GETACK")
		default:
			if args = redisdir.Translate(name, args); args != nil {
				step.Commands = append(step.Commands, redisdir.Command{DB: int(s.db), Args: args})
			}
		}
		if err != nil || done {
			step.To, step.DB = s.Place(), s.db
			return step, err
		}
	}
}

func (s *Stream) selected(args [][]byte) error {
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
