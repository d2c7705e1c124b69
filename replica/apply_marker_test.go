package replica

import (
	"encoding/binary"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/replica/disk"
)

type describing struct{ *counting }

func (describing) Describe(entry []byte) string { return "text-" + string(entry) }

func TestCrashMarkerNamesTheEntry(t *testing.T) {
	o := testOptions(t, describing{newCounting()})
	o.FS = disk.OS{}
	// Each process applies the entries up to last, and may die in that one.
	for i, c := range []struct {
		last        uint64
		dies, warns bool
	}{{3, true, false}, {2, false, false}, {3, true, true}, {3, false, true}, {4, false, false}} {
		var log strings.Builder
		var m applyCrashMarker
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		m.open(&o)
		for index := uint64(1); index <= c.last; index++ {
			if m.begin(index, []byte("x")); index < c.last || !c.dies {
				m.end(index)
			}
		}
		if err := m.close(); err != nil || strings.Contains(log.String(), "entry=3 requests=text-x") != c.warns ||
			strings.Contains(log.String(), "was applied") != (c.warns && !c.dies) {
			t.Errorf("process %d logs %q, and closes with %v", i, log.String(), err)
		}
	}
}

func TestCrashMarkerFollowsApply(t *testing.T) {
	m := newCounting()
	o := testOptions(t, describing{m})
	want := func(index uint64) {
		if b, err := os.ReadFile(filepath.Join(o.RaftDir, applyingName)); err != nil || binary.LittleEndian.Uint64(b) != index {
			t.Errorf("the marker has %v, %v; want entry %d", b, err, index)
		}
	}
	m.onApply = func(e Entry) { want(e.Index) }
	r := mustOpen(t, o)
	proposeAll(t, r, numbers(3))
	mustClose(t, r)
	want(0)
}
