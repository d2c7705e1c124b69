package disk

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestSpaceOf(t *testing.T) {
	for st, want := range map[unix.Statfs_t]Space{
		{Bsize: 1 << 20, Frsize: 4096, Blocks: 10, Bavail: 2}: {8192, 40960},
		{Bsize: 512, Blocks: 10, Bavail: 2}:                   {1024, 5120},
		{Bsize: 4096, Frsize: 4096, Blocks: 10}:               {0, 40960},
		{Bsize: 4096, Frsize: 4096}:                           {UnlimitedBytes, 0},
	} {
		if got := spaceOf(&st); got != want {
			t.Errorf("spaceOf(%+v) = %+v, want %+v", st, got, want)
		}
	}
}
