package redisdir

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"

	"github.com/redoubt-db/redoubt/rdb"
)

// Command is one command that a source stands for, as a client would send it. The byte strings are the receiver's.
type Command struct {
	DB   int
	Args [][]byte
}

// Report says what was read.
type Report struct {
	Keys      int64 // of RDB files
	Commands  int64 // of append-only files
	Functions int64
	Expired   int64    // keys whose deadline had passed
	Modules   []string // some names of keys whose values belong to modules, which cannot be read
	Passed    int64    // how many such keys there are
	CutOff    string   // where the last command was cut off, "" if none was
	Bytes     int64
	logged    bool // commands may come behind the RDB file
	Selected  int  // of a dump for a replica: the database that the stream behind it has selected
}

// modulesMax is how many names of keys a Report holds.
const modulesMax = 10

// reader reads one source.
type reader struct {
	now       int64
	emit      func(Command) error
	direct    *Keys // gets the keys of RDB files; nil if emit gets commands that make them
	progress  func(Report)
	report    Report
	keys      []rdb.Key // of a dump, read and not given yet: see later
	bytes     int       // that they take, about
	multi     bool      // inside a transaction of an append-only file
	held      []Command
	heldBytes int64 // their Size
	db        int
	renames   Renames
	limits    rdb.FileLimits
}

// Read reads the source from its beginning to its end and gives it to emit, command by command. now is the time in Unix milliseconds: keys whose deadline has
// passed are left out. progress is told from time to time. An error names the file and the position.
func (s *Source) Read(now int64, progress func(Report), emit func(Command) error) (Report, error) {
	r := reader{now: now, emit: emit, progress: progress, report: s.report, renames: s.Renames}
	for _, c := range s.functions {
		if err := emit(c); err != nil {
			return r.report, err
		}
	}
	for _, p := range s.parts {
		if err := r.part(p); err != nil {
			return r.report, err
		}
	}
	return r.report, nil
}

// Keys gets the keys of an RDB file. Name and value of a string are good until String returns.
type Keys struct {
	Key    func(k rdb.Key) error
	String func(db int, name []byte, deadline int64, value []byte) error
}

// ReadKeys reads the RDB file with which the source begins, if it does, and gives its keys as they are, without commands. Read then gives the rest: functions, and
// the commands behind. The errors are those of Read.
//
// If commands follow the RDB file, all of its keys are given, even those whose deadlines have passed. A later command may have given them more time.
func (s *Source) ReadKeys(now int64, progress func(Report), keys Keys) (Report, error) {
	r := reader{now: now, progress: progress, direct: &keys}
	if r.report.logged = len(s.parts) > 1; r.report.logged {
		r.now = 0
	}
	r.emit = func(c Command) error {
		s.functions = append(s.functions, c)
		return nil
	}
	end, err := r.begin(s.parts[0])
	s.parts[0].from, s.report = end, r.report
	return r.report, err
}

// Logged reports, after ReadKeys, whether commands may follow that need keys whose deadlines have passed.
func (s *Source) Logged() bool { return s.report.logged }

// begin reads the RDB file at the beginning of a part, and returns where it ends; 0 if there is none.
func (r *reader) begin(p part) (end int64, err error) {
	f, in, at, err := r.open(p)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	head, err := in.Peek(1)
	if errors.Is(err, io.EOF) || err == nil && isLog(head) {
		r.report.logged = true
		return 0, nil
	}
	if err == nil {
		err = r.dump(in)
	}
	if err != nil {
		return 0, fmt.Errorf("%s, at byte %d: %w", p.path, at(), err)
	}
	return at(), nil
}

// isLog tells the first byte of a command, or of a comment between commands, from that of an RDB file.
func isLog(head []byte) bool { return head[0] == '*' || head[0] == '#' }

// counted counts the bytes that were read from a file.
type counted struct {
	io.Reader
	r    *reader
	n    int64
	next int64
}

// progressBytes are read between two calls of progress.
const progressBytes = 16 << 20

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += int64(n)
	c.r.report.Bytes += int64(n)
	if c.n >= c.next && c.r.progress != nil {
		c.next = c.n + progressBytes
		c.r.progress(c.r.report)
	}
	return n, err
}

// open opens a part where its reading goes on. at returns the place in the file.
func (r *reader) open(p part) (f *os.File, in *bufio.Reader, at func() int64, err error) {
	if f, err = os.Open(p.path); err != nil {
		return nil, nil, nil, err
	}
	if _, err := f.Seek(p.from, io.SeekStart); err != nil {
		return nil, nil, nil, errors.Join(err, f.Close())
	}
	file := &counted{Reader: f, r: r, n: p.from, next: p.from + progressBytes}
	in = bufio.NewReaderSize(file, 1<<20)
	return f, in, func() int64 { return file.n - int64(in.Buffered()) }, nil
}

func (r *reader) part(p part) error {
	f, in, at, err := r.open(p)
	if err != nil {
		return err
	}
	defer f.Close()
	head, err := in.Peek(1)
	if errors.Is(err, io.EOF) {
		return nil // an append-only file that nothing was written to yet
	}
	if err != nil {
		return err
	}
	if p.from == 0 && !isLog(head) {
		if err := r.dump(in); err != nil {
			return fmt.Errorf("%s, at byte %d: %w", p.path, at(), err)
		}
		if head, err = in.Peek(1); err != nil {
			return nil
		}
	}
	if !p.log && !isLog(head) {
		return nil
	}
	return r.log(p, in, at)
}

// ReadDump reads an RDB file that a server sends to its replica, and nothing behind it. Keys whose deadlines have passed are among the rest: that server will
// tell when they end. progress is told from time to time.
//
// A string may have most bytes, and a key with its elements keyStrings times as much. More is ErrLarge.
func ReadDump(in *bufio.Reader, most int64, progress func(Report), emit func(Command) error) (Report, error) {
	r := reader{emit: emit, progress: progress}
	r.limits = rdb.FileLimits{String: uint64(most), Key: keyStrings * uint64(min(most, math.MaxInt64/keyStrings))}
	err := r.dump(in)
	if errors.Is(err, rdb.ErrLimit) {
		err = fmt.Errorf("%w: %w", ErrLarge, err)
	}
	return r.report, err
}

// keyStrings is how many of the longest strings a key may hold. A collection may be larger than a command, since it is passed on in pieces.
const keyStrings = 4

// Unreadable reports whether an error of ReadDump is about the content of the dump, so that another dump of the same data would fail too. A dump that
// was cut off looks the same: the caller has to know whether its input has failed.
func Unreadable(err error) bool {
	return errors.Is(err, rdb.ErrCorrupt) || errors.Is(err, rdb.ErrVersion) || errors.Is(err, rdb.ErrModule)
}

// progressKeys are read of a dump between two calls of progress.
const progressKeys = 1 << 16

// dump reads an RDB file.
func (r *reader) dump(in *bufio.Reader) error {
	visit := rdb.Visitor{
		Key: func(k rdb.Key) error {
			if !r.counts(k.Deadline) {
				return nil
			}
			if r.direct != nil {
				return r.direct.Key(k)
			}
			return r.later(k)
		},
		Function: func(code []byte) error {
			r.report.Functions++
			return r.emit(Command{0, loadFunction(code)})
		},
		Aux: func(name, value []byte) error {
			switch string(name) {
			case "repl-stream-db":
				r.report.Selected, _ = strconv.Atoi(string(value))
			case "aof-base", "aof-preamble":
				if r.direct != nil && string(value) == "1" {
					r.report.logged, r.now = true, 0
				}
			}
			return nil
		},
		Module: func(db int, name []byte) error {
			r.report.Passed++
			if len(r.report.Modules) < modulesMax {
				r.report.Modules = append(r.report.Modules, string(name[:min(len(name), nameMax)]))
			}
			return nil
		},
	}
	if r.direct != nil {
		visit.String = func(db int, name []byte, deadline int64, value []byte) error {
			if !r.counts(deadline) {
				return nil
			}
			return r.direct.String(db, name, deadline, value)
		}
	}
	if err := rdb.ReadFileWithin(r.limits, in, visit); err != nil {
		return err
	}
	return r.sorted()
}

// counts counts a key, and tells whether its deadline is still to come.
func (r *reader) counts(deadline int64) bool {
	if r.report.Keys++; r.report.Keys%progressKeys == 0 && r.progress != nil {
		r.progress(r.report)
	}
	if deadline != 0 && deadline <= r.now {
		r.report.Expired++
		return false
	}
	return true
}
