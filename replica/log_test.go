package replica

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// logDir returns the directory of the log in that of a replica.
func logDir(t *testing.T, dir string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "*", "*", logName))
	if err != nil || len(found) != 1 {
		t.Fatalf("logs in %s: %v, %v", dir, found, err)
	}
	return found[0]
}

// newestSegment returns the last file of the log in a replica's directory, and its content without
// the zeros behind.
func newestSegment(t *testing.T, dir string) (path string, content []byte) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(logDir(t, dir), "*.raftlog"))
	if err != nil || len(files) == 0 {
		t.Fatalf("segments: %v, %v", files, err)
	}
	path = slices.Max(files)
	if content, err = os.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	return path, bytes.TrimRight(content, "\x00")
}

// writtenLog returns the log of a life of real writes: small ones, a large one, and small ones
// again.
func writtenLog(t *testing.T) (Options, []string) {
	t.Helper()
	o := testOptions(t, newCounting())
	r := mustOpen(t, o)
	chance := rand.New(rand.NewPCG(3, 4))
	for i := range 120 {
		size := chance.IntN(3000)
		if i == 60 {
			size = 100 << 10
		}
		b := make([]byte, size)
		for i := range b {
			b[i] = byte(chance.Uint32())
		}
		proposeAll(t, r, []string{fmt.Sprintf("%x", b)})
	}
	mustClose(t, r)
	return o, o.Machine.(*counting).log()
}

// TestFlippedByte starts a node with a damaged log. The node refuses, unless it may truncate it.
func TestFlippedByte(t *testing.T) {
	o, acknowledged := writtenLog(t)
	path, content := newestSegment(t, o.RaftDir)
	chance := rand.New(rand.NewPCG(9, 10))
	for range 40 {
		spoilt := bytes.Clone(content)
		at := len(spoilt)/2 + chance.IntN(len(spoilt)/2)
		spoilt[at] ^= byte(1 + chance.IntN(255))
		write(t, filepath.Dir(path), filepath.Base(path), string(spoilt))
		o.Machine = newCounting()
		r, err := Open(o)
		if err == nil {
			mustClose(t, r)
			t.Fatalf("byte %d of %d was changed, and the node started", at, len(content))
		}
		if !errors.Is(err, ErrDamaged) {
			t.Fatalf("byte %d: %v", at, err)
		}
	}
	o.TruncateLogAtDamage = true
	startsWith(t, o, acknowledged)
}

// startsWith starts a node again. It must have kept a beginning of the acknowledged writes.
func startsWith(t *testing.T, o Options, acknowledged []string) {
	t.Helper()
	m := newCounting()
	o.Machine = m
	r := mustOpen(t, o)
	if err := readNow(t, r); err != nil {
		t.Fatal(err)
	}
	checkSurvived(t, 0, m.log(), acknowledged)
	mustClose(t, r)
}

// TestTornTailStarts cuts the log at many places, and starts each time.
func TestTornTailStarts(t *testing.T) {
	o, acknowledged := writtenLog(t)
	id, _, err := ReadIdentity(o.RaftDir)
	if err != nil {
		t.Fatal(err)
	}
	chance := rand.New(rand.NewPCG(11, 12))
	for range 5 {
		path, content := newestSegment(t, o.RaftDir)
		if err := os.Truncate(path, int64(len(content)-chance.IntN(min(len(content)-2000, 40<<10)))); err != nil {
			t.Fatal(err)
		}
		l, err := raftlog.Open(raftlog.Options{Dir: logDir(t, o.RaftDir), NodeID: id.NodeID, TruncateAtDamage: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if _, content := newestSegment(t, o.RaftDir); len(content) < 3000 {
			break
		}
	}
	startsWith(t, o, acknowledged)
}

// TestLogThatEndsBeforeTheState cuts the log of a node whose machine has everything. The machine
// must not skip new entries because it has applied others with their indexes.
func TestLogThatEndsBeforeTheState(t *testing.T) {
	o, acknowledged := writtenLog(t)
	path, content := newestSegment(t, o.RaftDir)
	if err := os.Truncate(path, int64(len(content)/2)); err != nil {
		t.Fatal(err)
	}
	for _, o.TruncateLogAtDamage = range []bool{true, false} {
		r := mustOpen(t, o)
		proposeAll(t, r, []string{"new"})
		acknowledged = append(acknowledged, "new")
		awaitLog(t, r, o.Machine.(*counting), acknowledged)
		mustClose(t, r)
	}
}

// TestStateOlderThanTheLog: the entries between the two are gone, so the node does not start.
func TestStateOlderThanTheLog(t *testing.T) {
	o := testOptions(t, newCounting())
	r := mustOpen(t, o)
	proposeAll(t, r, numbers(3))
	if err := r.Snapshot(); err != nil {
		t.Fatal(err)
	}
	mustClose(t, r)
	o.Machine = newCounting()
	if _, err := Open(o); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "older than the Raft log") {
		t.Errorf("Open = %v", err)
	}
}
