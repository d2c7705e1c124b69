package diskspace

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// TestBallastWithoutReserve: a sparse ballast, as ZFS creates it, is replaced by one that is
// written in chunks.
func TestBallastWithoutReserve(t *testing.T) {
	const size = ballastChunkSize + ballastChunkSize/2
	set, _, err := conf.Load([]string{"--dir", t.TempDir(), "--ballast-size", strconv.Itoa(size), "--free-space-reserve", "0"},
		strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	d := &Disk{Conf: set, Log: slog.New(slog.DiscardHandler)}
	path := filepath.Join(set.String("dir"), datadir.Ballast)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil || takesSpace(info) {
		t.Fatalf("a hole takes space: %v, %v", info, err)
	}
	for _, want := range []int64{ballastChunkSize, size, size} {
		d.MaintainBallast()
		if info, err := os.Stat(path); err != nil || info.Size() != want || !takesSpace(info) {
			t.Fatalf("the ballast is %v, %v, want %d bytes that take space", info, err, want)
		}
	}
}

// TestFull moves the reserve over what is free, and back.
func TestFull(t *testing.T) {
	dir := t.TempDir()
	free, err := Free(dir)
	if err != nil {
		t.Fatal(err)
	}
	set, _, err := conf.Load([]string{"--dir", dir}, strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	var said []bool
	d := &Disk{Conf: set, OnFull: func(full bool) { said = append(said, full) }}
	for _, step := range []struct {
		reserve int64
		low     bool
		said    []bool
	}{{0, false, nil}, {free / 4 * 3, true, nil}, {2 * free, true, []bool{true}}, {2 * free, true, []bool{true}}, {free / 4, false, []bool{
		true, false,
	}}} {
		if err := set.Change([][2]string{{"free-space-reserve", strconv.FormatInt(step.reserve, 10)}}); err != nil {
			t.Fatal(err)
		}
		d.Check()
		if d.Low() != step.low || !slices.Equal(said, step.said) {
			t.Errorf("with a reserve of %d of %d bytes: low %v, told %v; want %v, %v",
				step.reserve, free, d.Low(), said, step.low, step.said)
		}
	}
}

func TestBorrowedBallastReturns(t *testing.T) {
	const size = StartupBytes + 4096
	set, _, err := conf.Load([]string{"--dir", t.TempDir(), "--ballast-size", strconv.Itoa(size), "--free-space-reserve", "0"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(set.String("dir"), datadir.Ballast)
	if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
		t.Fatal(err)
	}
	maintain := func(d *Disk, want int) {
		t.Helper()
		d.MaintainBallast()
		if b, _ := os.ReadFile(path); len(b) != want {
			t.Fatalf("the ballast has %d bytes, want %d", len(b), want)
		}
	}
	d := &Disk{Conf: set}
	_, first := d.BorrowBallast()
	bytes, second := d.BorrowBallast()
	if first(); bytes != 4096 {
		t.Errorf("the second borrower gets %d bytes", bytes)
	}
	maintain(d, StartupBytes)
	second()
	maintain(d, size)
	d.BorrowBallast()
	if err := set.Change([][2]string{{"free-space-reserve", "1000000gb"}}); err != nil {
		t.Fatal(err)
	}
	maintain(&Disk{Conf: set}, StartupBytes) // after a crash, on a tight disk
}
