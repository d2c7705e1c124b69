package backup

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
)

// TestRestoreIntoVolume: backups of newer versions are refused as such, and leave the volume as it
// was. Then one in the format of release 0.3.0 fills it.
func TestRestoreIntoVolume(t *testing.T) {
	t.Parallel()
	n, volume, file := start(t, ""), t.TempDir(), filepath.Join(t.TempDir(), "backup")
	n.ask("SET a 1")
	run(t, "backup", "--from", n.Addr, "--out", file)
	whole, err := os.ReadFile(file)
	if err == nil {
		err = os.Mkdir(filepath.Join(volume, "lost+found"), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	whole = uncompressed(t, whole)
	// a version follows each
	for _, before := range []string{"redoubt-backup ", "redoubt snapshot", "m\x00format\x01", "msemantics\x02\x01"} {
		b := bytes.Clone(whole[:len(whole)-8])
		b[bytes.Index(b, []byte(before))+len(before)] = '9'
		_, state, _ := bytes.Cut(b, []byte("\n\n"))
		if err := os.WriteFile(file+".other", binary.BigEndian.AppendUint64(b, xxhash.Sum64(state)), 0o600); err != nil {
			t.Fatal(err)
		}
		refused(t, "a newer ", "restore", "--from", file+".other", "--dir", volume)
		if got := names(t, volume); got != "lost+found" {
			t.Fatalf("the volume holds %q", got)
		}
	}
	if err := os.WriteFile(file, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, "restore", "--from", file, "--dir", volume)
	start(t, volume).want("GET a", `"1"`)
}

// uncompressed converts a backup to format 1.
func uncompressed(t *testing.T, backup []byte) []byte {
	header, frame, _ := bytes.Cut(backup[:len(backup)-8], []byte("\n\n"))
	header, _, _ = bytes.Cut(bytes.Replace(header, []byte("redoubt-backup 2"), []byte("redoubt-backup 1"), 1), []byte("sum "))
	decoder, err := zstd.NewReader(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer decoder.Close()
	plain, err := decoder.DecodeAll(frame, fmt.Appendf(header, "sum %016x\n\n", xxhash.Sum64(header)))
	if err != nil {
		t.Fatal(err)
	}
	return plain
}
