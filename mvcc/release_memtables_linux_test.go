package mvcc

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

// TestReleaseMemtables measures the process, since Pebble itself only knows the size of memtables,
// and not how much of it is in memory.
func TestReleaseMemtables(t *testing.T) {
	const (
		grow    = 60 // batches of 400 KiB, until tables are as large as they get
		fill    = 13 // that take most of one, but not more
		tables  = 4  // filled and flushed one by one, so that the memtable that Pebble keeps and the open one have both been written to
		atLeast = 9 << 20
	)
	if !isPebbleOnGoHeap {
		t.Skip("C's allocator decides when freed memory returns to the system")
	}
	// Go clears a new memtable, and so makes it resident, if it overlaps pages that a collection
	// has just freed. Only anonymous collects here, and it returns those pages to the system.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	s, err := Open(Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	load := func(batches int) {
		for range batches {
			if err := putMany(s, 0, 1000); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	load(grow)
	// Pebble's compactions and earlier tests change the process' memory as well, so one try out of
	// a few has to show the effect.
	var before, after int
	for range 4 {
		for range tables {
			load(fill)
		}
		before = anonymous(t)
		if err := s.ReleaseMemtables(nil); err != nil {
			t.Fatal(err)
		}
		if after = anonymous(t); before-after >= atLeast {
			break
		}
	}
	if before-after < atLeast {
		t.Errorf("%d bytes are resident after GiveBack, %d were before: want %d less", after, before, atLeast)
	}
	load(1)
}

// anonymous returns the resident bytes of the process' own memory, without garbage.
func anonymous(t *testing.T) int {
	debug.FreeOSMemory()
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Skip("the system does not tell what is resident: " + err.Error())
	}
	for line := range strings.Lines(string(text)) {
		var kilobytes int
		if n, _ := fmt.Sscanf(line, "RssAnon: %d kB", &kilobytes); n == 1 {
			return kilobytes << 10
		}
	}
	t.Skip("the system does not tell what is anonymous")
	return 0
}
