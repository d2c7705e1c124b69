package redisdir

import (
	"bufio"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/test/lib/redistest"
)

// endless repeats a text.
type endless struct {
	text string
	n    int
}

func (e *endless) Read(b []byte) (int, error) {
	n := copy(b, e.text[e.n%len(e.text):])
	e.n += n
	return n, nil
}

// TestDumpWithoutEnd: every loop of the format ends at the limit.
func TestDumpWithoutEnd(t *testing.T) {
	const limit, many = 64 << 10, "\x80\x7f\xff\xff\xff"
	for name, c := range map[string]struct{ head, again string }{
		"a string":            {"\x00\x01k" + many, "x"},
		"a name":              {"\x00" + many, "x"},
		"a compressed string": {"\x00\x01k\xc3\x44\x00\x80\x00\x01\x00\x01", "x"},
		"a library":           {"\xf5" + many, "x"},
		"empty strings":       {"\x01\x01k" + many, "\x00"},
		"numbers":             {"\x01\x01k" + many, "\xc0\x01"},
		"one listpack":        {"\x14\x01k\x7f\xff\xff\x3f\x00\x00\xff\xff" + strings.Repeat("\x01", 0x3fff-7) + "\xff", "\xff"},
		"groups":              {"\x0f\x01k\x00\x00\x00\x00" + many, "\x00"},
		"pending entries":     {"\x0f\x01k\x00\x00\x00\x00\x01\x01g\x00\x00" + many, "\x00"},
	} {
		in := io.MultiReader(strings.NewReader("REDIS0011"+c.head), io.LimitReader(&endless{text: c.again}, 4*limit))
		if _, err := ReadDump(bufio.NewReader(in), limit, nil, nil); !errors.Is(err, ErrLarge) {
			t.Errorf("%s: %v, want ErrLarge", name, err)
		}
	}
}

func TestLimitsAreInclusive(t *testing.T) {
	keys := "REDIS0004" + strings.Repeat("\x00\x01k\x40\x64"+strings.Repeat("v", 100), 50) + "\xff" // the limit is for each key
	for spare := int64(-1); spare <= 1; spare++ {
		_, err := ReadDump(bufio.NewReader(strings.NewReader(keys)), 100+spare, nil, func(Command) error { return nil })
		if (err != nil) != (spare < 0) {
			t.Errorf("a dump with %d bytes to spare: %v", spare, err)
		}
		_, err = ReadCommandWithin(4+2*argumentBytes+spare, bufio.NewReader(strings.NewReader(redistest.Commands("DEL a"))))
		if (err != nil) != (spare < 0) {
			t.Errorf("a command with %d bytes to spare: %v", spare, err)
		}
	}
}

// TestLongTransaction: it is passed on while it is read, and only if it has an end.
func TestLongTransaction(t *testing.T) {
	const sets = 3 * bufferedBytesMax >> 16
	open := redistest.Commands("MULTI") + strings.Repeat(redistest.Commands("SET k "+strings.Repeat("v", 1<<16)), sets)
	for text, want := range map[string]int{open: 0, open + redistest.Commands("EXEC", "MULTI", "DEL k"): sets} {
		var r sourceReader
		got := 0
		r.emitCommand = func(Command) error {
			if got++; got == 1 && r.report.BytesRead > 2*bufferedBytesMax {
				t.Errorf("%d bytes were kept before the first command", r.report.BytesRead)
			}
			return nil
		}
		err := r.readPart(sourceFile{path: filepath.Join(files(t, map[string]string{"f": text}), "f"), mayBeTruncated: true})
		if err != nil || got != want || r.report.TruncatedAt == "" {
			t.Errorf("%d commands, cut off at %q, %v; want %d and a cut", got, r.report.TruncatedAt, err, want)
		}
	}
}

// TestLargeStream: it is no single command, and does not wait in memory for other keys.
func TestLargeStream(t *testing.T) {
	pairs := [][]byte{[]byte("f"), make([]byte, sortedBytes/2)}
	s := &rdb.StreamValue{Last: rdb.StreamID{Millis: 9}, Added: 7, Entries: []rdb.Entry{
		{ID: rdb.StreamID{Seq: 1}, Pairs: pairs}, {ID: rdb.StreamID{Seq: 2}, Pairs: pairs},
	}}
	var got []string
	r := sourceReader{emitCommand: func(c Command) error {
		got = append(got, string(c.Args[0])+" "+string(c.Args[2]))
		return nil
	}}
	err := r.bufferKey(rdb.Key{Name: []byte("s"), Deadline: 5, Value: &rdb.Value{Type: rdb.Stream, Stream: s}})
	if want := []string{"RESTORE 0", "XADD 0-1", "XADD 0-2", "XSETID 9-0", "PEXPIREAT 5"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}
