package replica

import (
	"bytes"
	"errors"
	"testing"

	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/replica/internal/snapfile"
)

// A leader that has missed the acknowledgement sends its snapshot again, and waits for another one.
func TestEveryReceivedSnapshotIsOffered(t *testing.T) {
	var file bytes.Buffer
	w := snapfile.NewWriter(&file)
	_, err := w.Write(make([]byte, 100))
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	files := snapshotFiles{fs: disk.OS{}, dir: t.TempDir()}
	for i, c := range []struct{ isNeeded, wantFile bool }{{false, false}, {true, true}, {false, true}} {
		offers := 0
		err := files.receive(7, bytes.NewReader(file.Bytes()), nil, func() bool { offers++; return c.isNeeded })
		if err != nil || offers != 1 || files.hasStream(7) != c.wantFile {
			t.Errorf("copy %d: error %v, %d offers, and the file exists: %v", i, err, offers, files.hasStream(7))
		}
	}
}
