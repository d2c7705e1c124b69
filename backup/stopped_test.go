package backup

import (
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/simulate"
	"github.com/redoubt-db/redoubt/test/wire"
)

// TestToolsPreloadValues: a tool reads every value, in another order than they have on disk, so it
// loads them first.
func TestToolsPreloadValues(t *testing.T) {
	port, err := process.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "data")
	set, _, err := conf.Load([]string{"--port", strconv.Itoa(port), "--dir", dir}, strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	fails := func(reason string) { t.Error(reason) }
	srv, err := server.Open(server.Options{Conf: set, Log: slog.New(slog.DiscardHandler), Fatal: fails})
	if err != nil {
		t.Fatal(err)
	}
	c, err := wire.Dial("127.0.0.1:"+strconv.Itoa(port), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	const size = 200
	if r, err := c.Do("SET", "k", strings.Repeat("v", size)); err != nil || r.Text != "OK" {
		t.Errorf("SET = %s, %v", r, err)
	}
	c.Close()
	if err := srv.Close(); err != nil {
		t.Fatal(err)
	}
	tool, file, restored := Tool{Log: slog.New(slog.DiscardHandler), Fatal: fails}, filepath.Join(t.TempDir(), "file"),
		filepath.Join(t.TempDir(), "new")
	if _, err := tool.TakeDir(dir, 0, file, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := tool.Restore(file, restored, 0); err != nil {
		t.Fatal(err)
	}
	node, err := tool.open(restored, 0)
	if err != nil {
		t.Fatal(err)
	}
	view := node.machine.Space().Store.View()
	if it, ok := view.Lookup(view.Databases()[0].Keyspace, []byte("k")); !ok || it.ValueOnDisk {
		t.Errorf("the key is there: %v, and its value on disk: %v", ok, it.ValueOnDisk)
	}
	if err := node.close(); err != nil {
		t.Error(err)
	}
}

// TestProgressCounter: the tool reports how many bytes have passed, and their total.
func TestProgressCounter(t *testing.T) {
	var reported int64
	tool := Tool{Progress: func(step string, done, total int64) {
		if reported = done; step != "reading" || total != 7 {
			t.Errorf("told of %s %d of %d", step, done, total)
		}
	}}
	text, err := io.ReadAll(&progressCounter{tool: tool, stepName: "reading", totalBytes: 7, r: strings.NewReader("seven b")})
	if err != nil || string(text) != "seven b" || reported != 7 {
		t.Errorf("read %q, %v, told of %d bytes", text, err, reported)
	}
}

func TestValuesGetHalfOfFreeMemory(t *testing.T) {
	const meminfo = "MemFree: 1 kB\nMemAvailable: 8 kB\n"
	got := []int64{valuesMemoryOf(meminfo, 0), valuesMemoryOf(meminfo, 1000), valuesMemoryOf("", 0)}
	if want := []int64{4096, 500, valuesMemoryDefault}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOnlyNamedEntryIsSkipped(t *testing.T) {
	unknown := entriesOf([]replica.Entry{{Index: 3, Data: []byte{0xff}}, {Index: 4, Data: sm.AppendIncarnate(nil, 1, 2)}})
	for skip, succeeds := range map[uint64]bool{3: true, 4: false} {
		m := &offlineMachine{Machine: simulate.NewStandalone(t).Machine, skipIndex: skip}
		if err := m.Apply(unknown); (err == nil) != succeeds || m.entrySkipped != succeeds {
			t.Errorf("without entry %d: %v, skipped: %v", skip, err, m.entrySkipped)
		}
	}
}

// Raft asks for a snapshot if it has a member to catch up.
func TestOfflineStateIsPinnedOnlyWhileOpen(t *testing.T) {
	m := &offlineMachine{Machine: simulate.NewStandalone(t).Machine}
	source, err := m.Prepare()
	require(t, err)
	require(t, errors.Join(source.Close(), m.Machine.Close()))
	if _, err := pinState(&offlineNode{machine: m}, 0); err == nil {
		t.Error("a closed state is pinned")
	}
}

func TestToolGivesUpOnStuckLog(t *testing.T) {
	t.Parallel()
	node, err := quietTool(t).open(t.TempDir(), 0)
	require(t, err)
	require(t, node.close())
	synctest.Test(t, func(t *testing.T) { wantError(t, node.beginLog(), "the new log did not begin") })
}
