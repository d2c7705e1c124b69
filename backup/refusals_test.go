package backup

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// backupFile writes a backup whose header and compression are intact, whatever the state is.
func backupFile(t *testing.T, format int, h Header, state []byte) string {
	content := bytes.NewBuffer(h.text(format))
	if format == formatPlain {
		content.Write(state)
	} else {
		w, err := compress.NewWriter(content, compress.Fast)
		require(t, err)
		_, err = w.Write(state)
		require(t, errors.Join(err, w.Close()))
	}
	file := filepath.Join(t.TempDir(), "backup")
	require(t, os.WriteFile(file, content.Bytes(), 0o600))
	return file
}

func require(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func quietTool(t *testing.T) Tool {
	return Tool{Log: slog.New(slog.DiscardHandler), Fatal: func(reason string) { t.Error(reason) }}
}

func sampleState(t *testing.T) (Header, []byte) {
	m := simulate.NewStandalone(t)
	m.Do("SET", "k", "the value")
	c, err := m.Checkpoint()
	require(t, err)
	defer c.Close()
	var state bytes.Buffer
	require(t, c.WriteBase(&state))
	sum, err := m.ContentHash(c.Revision, nil)
	require(t, err)
	return Header{Revision: c.Revision, Content: sum}, state.Bytes()
}

func wantNoRestore(t *testing.T, file, want string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "new")
	if _, err := quietTool(t).Restore(file, dir, 0); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Restore = %v, want an error with %q", err, want)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("a refused restore leaves its directory")
	}
}

func TestDamagedStateIsRefused(t *testing.T) {
	h, state := sampleState(t)
	for _, format := range []int{formatPlain, formatCompressed, formatStale} {
		_, err := Check(backupFile(t, format, h, state))
		require(t, err)
		for name, damaged := range map[string][]byte{
			"changed": bytes.Replace(state, []byte("the value"), []byte("the valve"), 1), "truncated": state[:len(state)-1], "empty": nil,
		} {
			file := backupFile(t, format, h, damaged)
			if _, err := Check(file); !errors.Is(err, ErrFile) {
				t.Errorf("format %d, %s state: Check = %v", format, name, err)
			}
			wantNoRestore(t, file, file)
		}
	}
}

func TestHeaderOfAnotherStateIsRefused(t *testing.T) {
	h, state := sampleState(t)
	wantNoRestore(t, backupFile(t, formatCompressed, Header{Revision: h.Revision + 1, Content: h.Content}, state), "is of revision")
	wantNoRestore(t, backupFile(t, formatCompressed, Header{Revision: h.Revision, Content: h.Content + 1}, state), "has the hash")
	wantNoRestore(t, backupFile(t, formatStale+1, h, state), "use a newer redoubt")
	_, err := quietTool(t).Restore(backupFile(t, formatCompressed, h, state), t.TempDir(), 0)
	require(t, err)
}

func errOf[T any](_ T, err error) error { return err }

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

// replaceFile puts a file with the content in place of whatever is at a path, or a directory if the
// content is empty.
func replaceFile(t *testing.T, path, content string) (undo func()) {
	existed := os.Rename(path, path+".saved") == nil
	if content == "" {
		require(t, os.Mkdir(path, 0o700))
	} else {
		require(t, os.WriteFile(path, []byte(content), 0o600))
	}
	return func() {
		require(t, os.Remove(path))
		if existed {
			require(t, os.Rename(path+".saved", path))
		}
	}
}

func TestDamagedDirectoryCanBeRecoveredAfterRepair(t *testing.T) {
	t.Parallel()
	tool, dir := quietTool(t), t.TempDir()
	wantError(t, errOf(tool.applyWholeLog(dir, 0)), "never belonged to a cluster")
	require(t, tool.Create(dir, func(*mvcc.Store) error { return nil }))
	for _, c := range []struct{ name, content, wantTake, wantRecover string }{
		{"FORMAT", "99", "start a newer redoubt", "start a newer redoubt"},
		{datadir.Unfinished, "", "half made", "is a directory"},
		{datadir.Raft + "/identity", "damaged", "identity", "identity"},
		{datadir.Data, "a file", "not a directory", "not a directory"},
		{datadir.Unfinished + ".tmp", "", "revision 99: ", "is a directory"},
	} {
		undo := replaceFile(t, filepath.Join(dir, c.name), c.content)
		wantError(t, errOf(tool.TakeDir(dir, 99, "", io.Discard)), c.wantTake)
		wantError(t, errOf(tool.Recover(dir, 0, 0)), c.wantRecover)
		undo()
	}
	undo := replaceFile(t, filepath.Join(dir, datadir.Data), "a file")
	wantError(t, tool.startNewLog(dir, 0, new(Recovered)), "not a directory")
	undo()
	require(t, errOf(tool.Recover(dir, 0, 0)))
	require(t, datadir.Check(dir))
}
