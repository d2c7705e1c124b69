package mvcc

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestLargeWrites: a table's file has the bytes that were written to it, whatever the pieces, and
// synced bytes survive a crash.
func TestLargeWrites(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		below := vfs.NewCrashableMem()
		fs := bufferedTableFS{barrier: &logBarrier{}, FS: below}
		f, err := fs.Create("000001.sst", "")
		if err != nil {
			t.Fatal(err)
		}
		if dir, err := below.OpenDir(""); err != nil || dir.Sync() != nil { // the file's name is durable, whatever happens to its bytes
			t.Fatal(err)
		}
		var want []byte
		synced := 0
		write := func(n int) {
			piece := bytes.Repeat([]byte{byte(r.Uint32())}, n)
			want = append(want, piece...)
			if n, err := f.Write(piece); n != len(piece) || err != nil {
				t.Fatal(n, err)
			}
		}
		for range r.IntN(40) {
			switch r.IntN(10) {
			case 0:
				write(tableBuffer - 1 + r.IntN(3))
			case 1:
				if _, err := f.SyncTo(int64(len(want))); err != nil {
					t.Fatal(err)
				}
			case 2:
				if err := f.Sync(); err != nil {
					t.Fatal(err)
				}
				synced = len(want)
			default:
				write(r.IntN(9000))
			}
		}
		if got := contents(t, below.CrashClone(vfs.CrashCloneCfg{})); !bytes.HasPrefix(got, want[:synced]) {
			t.Fatalf("%d bytes after a crash, or others, of %d that were synced", len(got), synced)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if got := contents(t, fs); !bytes.Equal(got, want) {
			t.Fatalf("%d bytes, or others, want %d", len(got), len(want))
		}
	}
}

func contents(t *testing.T, fs vfs.FS) []byte {
	t.Helper()
	f, err := fs.Open("000001.sst")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
