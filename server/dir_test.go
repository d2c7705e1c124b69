package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

func TestNewerDataAreNotCalledDamaged(t *testing.T) {
	t.Parallel()
	n := newGroupNode(t)
	refused := func(knows uint64) {
		t.Helper()
		err := n.openAs(t, knows)
		if err == nil || !strings.Contains(err.Error(), "written by a newer version") || strings.Contains(err.Error(), "backup") {
			t.Fatal(err)
		}
	}
	n.open(t)
	n.do(t, "SET k v")
	n.Close()
	refused(sm.NewestSemantics - 1)
	n.open(t)
	if got := n.do(t, "GET k").Text; got != "v" {
		t.Errorf("after the refusal GET k = %s", got)
	}
	n.Close()
	markers, _ := filepath.Glob(filepath.Join(n.dir, "data", "*", "marker.format-version.*")) // Pebble's format is the end of the name
	if len(markers) != 1 || os.Rename(markers[0], markers[0]+"9") != nil {
		t.Fatalf("the format is not raised: %q", markers)
	}
	refused(sm.NewestSemantics)
}

func TestOnlyDamageIsCalledDamage(t *testing.T) {
	for err, isDamage := range map[error]bool{
		unix.ENOMEM: false, unix.EINVAL: false, context.DeadlineExceeded: false, errors.New("something new"): false,
		unix.ENOSPC: false, unix.EACCES: false, sm.ErrNewer: false, errors.New("read /srv/damaged/data: interrupted"): false,
		sm.ErrDamaged: true, replica.ErrDamaged: true, unix.EIO: true, unix.ENOENT: true, errors.New("pebble: corrupt manifest"): true,
	} {
		if got := withOpenAdvice("/d", fmt.Errorf("open: %w", err)); errors.Is(got, datadir.ErrDamaged) != isDamage {
			t.Errorf("the advice for %v is: %s", err, got)
		}
	}
}
