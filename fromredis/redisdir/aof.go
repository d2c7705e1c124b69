package redisdir

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
)

// Limits of an append-only file.
const (
	lengthMax        = math.MaxInt32 // arguments of a command, and bytes of an argument
	commandMax       = 1 << 30       // Size of a command: client-query-buffer-limit of redis-server
	bufferedBytesMax = 4 << 20       // Size of the commands of a transaction that are kept in memory until its EXEC
)

// argumentBytes is the approximate memory overhead of an argument.
const argumentBytes = 32

// Size returns about how many bytes a command takes in memory.
func Size(args [][]byte) (n int64) {
	for _, a := range args {
		n += int64(len(a)) + argumentBytes
	}
	return n
}

// ErrLarge means that the input exceeds its memory limit.
var ErrLarge = errors.New("a command, a transaction or a key is too large")

// ErrFormat means that the input is not a command.
var ErrFormat = errors.New("this is no command of an append-only file")

// readAOF reads commands up to the end of the file. A truncated command at the end of the last part
// was being written when redis-server exited. The same applies to a transaction without its EXEC.
// Both are dropped.
func (r *sourceReader) readAOF(p sourceFile, in *bufio.Reader, at func() int64) error {
	r.selectedDB = 0
	for {
		begins := at()
		args, err := ReadCommand(in)
		if err == nil && r.multiBytes > bufferedBytesMax {
			if err = r.findExec(p, begins); err == nil {
				if err := r.flushTransaction(); err != nil {
					return fmt.Errorf("%s, at byte %d: %w", p.path, begins, err)
				}
			}
		}
		switch {
		case errors.Is(err, io.EOF) && !r.inMulti:
			return nil
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			if !p.mayBeTruncated {
				return fmt.Errorf("%s ends at byte %d in the middle of a command, and it is not the last part", p.path, begins)
			}
			r.report.TruncatedAt = fmt.Sprintf("%s, at byte %d", p.path, begins)
			r.inMulti = false
			r.multiCommands = nil
			r.multiBytes = 0
			return nil
		case err != nil:
			return fmt.Errorf("%s, at byte %d: %w; redis-check-aof --fix cuts the file there", p.path, begins, err)
		case args == nil:
			continue
		}
		r.report.CommandCount++
		if err := r.command(args); err != nil {
			return fmt.Errorf("%s, at byte %d: %w", p.path, begins, err)
		}
	}
}

// findExec reads ahead from an offset inside a transaction, and returns nil if the transaction has
// an EXEC. Its commands then need not be buffered.
func (r *sourceReader) findExec(p sourceFile, from int64) error {
	f, err := os.Open(p.path)
	if err != nil {
		return err
	}
	defer f.Close()
	in := bufio.NewReaderSize(io.NewSectionReader(f, from, math.MaxInt64-from), allocStepBytes)
	for {
		args, err := ReadCommand(in)
		if err != nil || args != nil && r.commandRenames.Undo(args) == "EXEC" {
			return err
		}
	}
}

// flushTransaction emits the buffered commands of a transaction that is known to be complete. Its
// remaining commands are emitted as they are read.
func (r *sourceReader) flushTransaction() error {
	buffered := r.multiCommands
	r.inMulti = false
	r.multiCommands = nil
	r.multiBytes = 0
	for _, c := range buffered {
		if err := r.emitCommand(c); err != nil {
			return err
		}
	}
	return nil
}

// command keeps track of SELECT and MULTI, and passes on all other commands.
func (r *sourceReader) command(args [][]byte) error {
	name := r.commandRenames.Undo(args)
	switch name {
	case "SELECT":
		if len(args) != 2 {
			return ErrFormat
		}
		n, err := strconv.Atoi(string(args[1]))
		r.selectedDB = n
		return err
	case "MULTI":
		r.inMulti = true
		return nil
	case "EXEC":
		return r.flushTransaction()
	}
	if args = Translate(name, args); args == nil {
		return nil
	}
	c := Command{r.selectedDB, args}
	if r.inMulti {
		r.multiCommands = append(r.multiCommands, c)
		r.multiBytes += Size(args)
		return nil
	}
	return r.emitCommand(c)
}

// ReadCommand reads one command. It returns nil for an annotation, such as a timestamp, and io.EOF
// if the input ends before the first byte.
func ReadCommand(in *bufio.Reader) ([][]byte, error) { return ReadCommandWithin(commandMax, in) }

// ReadCommandWithin is ReadCommand for a command whose Size may be at most limit. It returns
// ErrLarge before it reads the argument that would exceed the limit.
func ReadCommandWithin(limit int64, in *bufio.Reader) ([][]byte, error) {
	first, err := in.ReadByte()
	if err != nil {
		return nil, err
	}
	if first == '#' {
		_, err := in.ReadSlice('\n')
		return nil, unexpected(err)
	}
	n, err := readLength(in, first, '*')
	if err != nil {
		return nil, err
	}
	args := make([][]byte, 0, min(n, 1024))
	for range n {
		first, err := in.ReadByte()
		if err != nil {
			return nil, unexpected(err)
		}
		size, err := readLength(in, first, '$')
		if err != nil {
			return nil, err
		}
		if limit -= int64(size) + argumentBytes; limit < 0 {
			return nil, ErrLarge
		}
		arg, err := readArgument(in, size)
		if err != nil {
			return nil, err
		}
		args = append(args, arg)
	}
	if len(args) == 0 {
		return nil, ErrFormat
	}
	return args, nil
}

// allocStepBytes limits how much memory is allocated before the bytes are read: a damaged length
// may be larger than the file.
const allocStepBytes = 1 << 20

func readArgument(in *bufio.Reader, size int) ([]byte, error) {
	arg := make([]byte, 0, min(size, allocStepBytes))
	for len(arg) < size {
		from := len(arg)
		arg = append(arg, make([]byte, min(allocStepBytes, size-from))...)
		if _, err := io.ReadFull(in, arg[from:]); err != nil {
			return nil, unexpected(err)
		}
	}
	var end [2]byte
	if _, err := io.ReadFull(in, end[:]); err != nil {
		return nil, unexpected(err)
	}
	if end != [2]byte{'\r', '\n'} {
		return nil, ErrFormat
	}
	return arg, nil
}

func readLength(in *bufio.Reader, first, mark byte) (int, error) {
	if first != mark {
		return 0, ErrFormat
	}
	line, err := in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return 0, ErrFormat
	}
	if err != nil {
		return 0, unexpected(err)
	}
	n, err := strconv.Atoi(strings.TrimSuffix(strings.TrimSuffix(string(line), "\n"), "\r"))
	if err != nil || n < 0 || n > lengthMax {
		return 0, ErrFormat
	}
	return n, nil
}

func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
