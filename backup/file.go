// Package backup copies the data of a group to a file, and creates a new group from such a file. It
// also creates a new group from a continuous backup, and from the directory of a single node, for
// when the other nodes are lost.
package backup

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/rdb"
)

// A backup file consists of a header in text, an empty line, and the state as mvcc.Snapshot writes
// it. The state ends with a checksum of its own. In format 2 the state is compressed; releases
// before 0.4.0 wrote format 1.
//
//	redoubt-backup 2
//	cluster 0004601f6c1e04c2
//	node 000e8d2c5a0b9f31
//	revision 42
//	compacted 7
//	applied 1017
//	logtime 1731412345678
//	content 9f86d081884c7d65
//	sum 2c26b46b68ffc68f
//
// sum is the xxhash64 of the lines before it. Numbers of formats are never reused.
//
// Format 3 is format 2 with the line "possibly-stale yes" before sum. Only a backup with that mark
// has it, so releases before 0.15.0, which could not show the mark, still read all others.
const (
	formatPlain      = 1
	formatCompressed = 2
	formatStale      = 3

	staleLine = "possibly-stale yes\n"

	headerMax = 4 << 10
	sumBytes  = 8 // size of the checksum after the state
)

// ErrFile means that the file is not a complete backup.
var ErrFile = errors.New("not a whole backup")

// Header is the description at the start of a backup.
type Header struct {
	Cluster, Node uint64 // the group and the node from which it was taken
	Revision      uint64 // the newest revision in the backup
	Compacted     uint64 // the oldest revision that can be read
	Applied       uint64 // the last entry of the old group's log that the backup includes
	LogTime       int64  // milliseconds since 1970
	Content       uint64 // hash of everything visible at Revision

	IsPossiblyStale bool // no quorum has confirmed that it has all acknowledged writes
}

// format returns the format in which a backup with this header is written.
func (h *Header) format() int {
	if h.IsPossiblyStale {
		return formatStale
	}
	return formatCompressed
}

func (h *Header) fields(format int) []byte {
	return fmt.Appendf(nil, "redoubt-backup %d\ncluster %016x\nnode %016x\nrevision %d\ncompacted %d\napplied %d\nlogtime %d\n"+
		"content %016x\n",
		format, h.Cluster, h.Node, h.Revision, h.Compacted, h.Applied, h.LogTime, h.Content)
}

func (h *Header) text(format int) []byte {
	fields := h.fields(format)
	if format == formatStale {
		fields = append(fields, staleLine...)
	}
	return fmt.Appendf(fields, "sum %016x\n\n", xxhash.Sum64(fields))
}

// Is reports whether a file begins as a backup does.
func Is(file string) bool {
	f, err := os.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	var format int
	_, err = fmt.Fscanf(io.LimitReader(f, headerMax), "redoubt-backup %d\n", &format)
	return err == nil
}

// readHeader reads the header, and returns the uncompressed state after it.
func readHeader(in *bufio.Reader) (h Header, state io.Reader, err error) {
	if head, _ := in.Peek(len("VALKEY")); rdb.HasMagic(head) {
		return Header{}, nil, fmt.Errorf("%w: it is an RDB file, which redoubt import reads", ErrFile)
	}
	var text strings.Builder
	for !strings.HasSuffix(text.String(), "\n\n") {
		line, err := in.ReadString('\n')
		if text.WriteString(line); err != nil && err != io.EOF {
			return Header{}, nil, err
		} else if err != nil || text.Len() > headerMax {
			return Header{}, nil, fmt.Errorf("%w: it has no header", ErrFile)
		}
	}
	var format int
	if _, err := fmt.Sscanf(text.String(), "redoubt-backup %d\n", &format); err != nil {
		return Header{}, nil, fmt.Errorf("%w: it does not begin with redoubt-backup", ErrFile)
	}
	if format < formatPlain || format > formatStale {
		return Header{}, nil, fmt.Errorf("the backup has format %d and this version knows %d: use a newer redoubt", format, formatStale)
	}
	_, err = fmt.Sscanf(text.String(),
		"redoubt-backup %d\ncluster %x\nnode %x\nrevision %d\ncompacted %d\napplied %d\nlogtime %d\ncontent %x\n",
		&format, &h.Cluster, &h.Node, &h.Revision, &h.Compacted, &h.Applied, &h.LogTime, &h.Content)
	h.IsPossiblyStale = format == formatStale
	if err != nil || string(h.text(format)) != text.String() {
		return Header{}, nil, fmt.Errorf("%w: the header is damaged", ErrFile)
	}
	if format == formatPlain {
		return h, in, nil
	}
	r, err := compress.NewReader(in)
	return h, stateReader{r}, err
}

// stateReader reports damage to the compressed state as ErrFile.
type stateReader struct{ io.Reader }

func (r stateReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if errors.Is(err, compress.ErrDamaged) {
		err = fmt.Errorf("%w: %w", ErrFile, err)
	}
	return n, err
}

// checksumVerifier receives a state piece by piece. At the end it checks that the state is
// complete: its last eight bytes must be the hash of the rest.
type checksumVerifier struct {
	sum              hash.Hash64
	trailingChecksum []byte
}

func newChecksumVerifier() *checksumVerifier { return &checksumVerifier{sum: xxhash.New()} }

func (c *checksumVerifier) Write(p []byte) (int, error) {
	c.trailingChecksum = append(c.trailingChecksum, p...)
	if n := len(c.trailingChecksum) - sumBytes; n > 0 {
		c.sum.Write(c.trailingChecksum[:n])
		c.trailingChecksum = append(c.trailingChecksum[:0], c.trailingChecksum[n:]...)
	}
	return len(p), nil
}

func (c *checksumVerifier) check() error {
	if len(c.trailingChecksum) < sumBytes || binary.BigEndian.Uint64(c.trailingChecksum) != c.sum.Sum64() {
		return fmt.Errorf("%w: the checksum of the state is wrong", ErrFile)
	}
	return nil
}

// Check reads a backup to its end and returns its header.
func Check(file string) (Header, error) {
	f, err := os.Open(file)
	if err != nil {
		return Header{}, err
	}
	defer f.Close()
	h, state, err := readHeader(bufio.NewReader(f))
	if err != nil {
		return Header{}, fmt.Errorf("%s: %w", file, err)
	}
	c := newChecksumVerifier()
	if _, err = io.Copy(c, state); err == nil {
		err = c.check()
	}
	if err != nil {
		return Header{}, fmt.Errorf("%s: %w", file, err)
	}
	return h, nil
}

// backupSource is a state that can be backed up.
type backupSource interface {
	header() Header
	writeTo(w io.Writer) error
}

// write writes a backup to a file, durably, and verifies it by reading it back. If file is empty,
// it writes to w.
func (t Tool) write(from backupSource, file string, w io.Writer) error {
	if file == "" {
		return t.writeChecked(from, w)
	}
	return t.writeFile(from, file, createFile)
}

// outputFile is a file that is being written.
type outputFile interface {
	io.Writer
	datadir.TempFile
}

func createFile(name string) (outputFile, error) {
	return os.OpenFile(name, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
}

// writeFile writes the backup under a temporary name, and renames it once it is synced and
// verified.
func (t Tool) writeFile(from backupSource, file string, create func(name string) (outputFile, error)) error {
	if _, err := os.Stat(file); err == nil {
		return fmt.Errorf("%s already exists", file)
	}
	partial := file + ".partial"
	f, err := create(partial)
	if err != nil {
		return err
	}
	write := func() error {
		buf := bufio.NewWriterSize(f, 1<<20)
		if err := t.writeChecked(from, buf); err != nil {
			return err
		}
		return buf.Flush()
	}
	return datadir.Replace(file, f, write, func() error {
		t.reportProgress("checking the file", 0, 0)
		_, err := Check(partial)
		return err
	})
}

func (t Tool) writeChecked(from backupSource, w io.Writer) error {
	w = &progressCounter{tool: t, stepName: "writing the backup", w: w}
	h, c := from.header(), newChecksumVerifier()
	if _, err := w.Write(h.text(h.format())); err != nil {
		return err
	}
	state, err := compress.NewWriter(w, compress.Small)
	if err != nil {
		return err
	}
	if err := from.writeTo(io.MultiWriter(state, c)); err != nil {
		return err
	}
	if err := c.check(); err != nil {
		return err
	}
	return state.Close()
}
