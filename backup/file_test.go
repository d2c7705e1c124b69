package backup

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/cespare/xxhash/v2"
)

// text is a state that consists of this text and its checksum.
type text string

func (t text) header() Header { return Header{Cluster: 1, Node: 2, Revision: 3} }

func (t text) writeTo(w io.Writer) error {
	_, err := w.Write(binary.BigEndian.AppendUint64([]byte(t), xxhash.Sum64String(string(t))))
	return err
}

// TestCheckReadsTheState: one wrong byte anywhere in a backup is found by reading it.
func TestCheckReadsTheState(t *testing.T) {
	file := filepath.Join(t.TempDir(), "backup")
	if err := (Tool{}).write(text("all that is in the store"), file, nil); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if h, err := Check(file); err != nil || h.Revision != 3 {
		t.Fatalf("Check = %+v, %v", h, err)
	}
	for i := range whole {
		damaged := append([]byte(nil), whole...)
		damaged[i] ^= 1
		if err := os.WriteFile(file, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Check(file); err == nil {
			t.Errorf("byte %d of %d is wrong, and Check finds nothing", i, len(whole))
		}
	}
}

func TestOnlyStaleBackupHasNewHeader(t *testing.T) {
	const fields = "cluster 0000000000000001\nnode 0000000000000002\nrevision 3\ncompacted 0\napplied 0\nlogtime 0\n" +
		"content 0000000000000000\n"
	for isStale, lines := range map[bool]string{
		false: "redoubt-backup 2\n" + fields,
		true:  "redoubt-backup 3\n" + fields + "possibly-stale yes\n",
	} {
		h := Header{Cluster: 1, Node: 2, Revision: 3, IsPossiblyStale: isStale}
		want := fmt.Sprintf("%ssum %016x\n\n", lines, xxhash.Sum64String(lines))
		if got := string(h.text(h.format())); got != want {
			t.Errorf("the header is %q, want %q", got, want)
		}
		got, _, err := readHeader(bufio.NewReader(strings.NewReader(want)))
		if err != nil || got != h {
			t.Errorf("readHeader = %+v, %v, want %+v", got, err, h)
		}
	}
}

func TestStaleMarkIsUnderTheChecksum(t *testing.T) {
	marked := string(new(Header).text(formatStale))
	withoutLine := strings.Replace(marked, staleLine, "", 1)
	asOrdinary := strings.NewReplacer("redoubt-backup 3", "redoubt-backup 2")
	for _, header := range []string{withoutLine, asOrdinary.Replace(marked), asOrdinary.Replace(withoutLine)} {
		_, _, err := readHeader(bufio.NewReader(strings.NewReader(header)))
		wantError(t, err, "the header is damaged")
	}
}

// disk is a file that loses what was not synced.
type disk struct {
	*os.File
	unsynced int
	damage   bool // reads return other bytes than were written
}

func (d *disk) Write(b []byte) (int, error) {
	d.unsynced += len(b)
	if d.damage {
		b = bytes.Clone(b)
		b[len(b)-20] ^= 1 // in the compressed state
	}
	return d.File.Write(b)
}

func (d *disk) Sync() error {
	d.unsynced = 0
	return d.File.Sync()
}

// TestWriteIsDurable checks that a backup gets its final name only after it was synced and
// verified.
func TestWriteIsDurable(t *testing.T) {
	for _, damage := range []bool{false, true} {
		dir := t.TempDir()
		file := filepath.Join(dir, "backup")
		d := &disk{damage: damage}
		err := (Tool{}).writeFile(text("all that is in the store"), file, func(name string) (outputFile, error) {
			f, err := createFile(name)
			d.File = f.(*os.File)
			return d, err
		})
		if damage != errors.Is(err, ErrFile) {
			t.Errorf("on a disk that damages files (%v): %v", damage, err)
		}
		if d.unsynced > 0 {
			t.Errorf("%d bytes were not synced", d.unsynced)
		}
		entries, err := os.ReadDir(dir)
		if err != nil || len(entries) > 0 == damage {
			t.Errorf("on a disk that damages files (%v) the folder holds %v, %v", damage, entries, err)
		}
	}
}

// failingWriter fails once, after a number of calls.
type failingWriter struct{ callsLeft int }

func (w *failingWriter) Write(p []byte) (int, error) {
	w.callsLeft--
	if w.callsLeft == -1 {
		return 0, syscall.ENOSPC
	}
	return len(p), nil
}

func TestEveryWriteErrorIsReported(t *testing.T) {
	for calls := 0; ; calls++ {
		w := &failingWriter{calls}
		err := Tool{}.write(text("the state"), "", w)
		if w.callsLeft >= 0 {
			require(t, err)
			return
		}
		wantError(t, err, syscall.ENOSPC.Error())
	}
}

// An error of the system is reported as such, and not as a damaged backup.
func TestSystemErrors(t *testing.T) {
	_, _, err := readHeader(bufio.NewReader(iotest.ErrReader(syscall.EIO)))
	wantError(t, err, syscall.EIO.Error())

	tool, dir := quietTool(t), t.TempDir()
	missing := filepath.Join(dir, "missing", "backup")
	for _, err := range []error{
		errOf(Check(missing)), errOf(tool.Restore(missing, dir, 0)), tool.write(text(""), missing, nil),
		errOf(tool.TakeDir(missing, 0, "", nil)), errOf(Take(Remote{Address: missing}, 0, "", nil)), markComplete(dir),
		errOf(tool.RestoreContinuous(Continuous{URL: dir, IdentityFile: missing}, dir, 0)),
	} {
		wantError(t, err, syscall.ENOENT.Error())
	}

	file := backupFile(t, formatPlain, Header{}, nil)
	wantError(t, errOf(tool.Restore(file, file, 0)), "cannot make the data directory")
	wantError(t, errOf(tool.TakeDir(file, 0, "", nil)), "not a directory")
	taken := filepath.Join(dir, "taken")
	wantError(t, tool.writeFile(text(""), taken, func(name string) (outputFile, error) {
		require(t, os.Mkdir(taken, 0o700))
		return createFile(name)
	}), "rename")
}
