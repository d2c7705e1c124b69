package backup

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// ExpectPreloaded checks that a tool has the value of the key k in memory. Its caller starts a
// server, which imports this package.
func ExpectPreloaded(t *testing.T, tool Tool, dir string) {
	node, err := tool.open(dir, 0)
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
