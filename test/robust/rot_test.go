package robust

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

const rotKeys = 200

// rotting returns a directory with long values in nearly all rows, which a start does not read. One
// of them has been changed.
func rotting(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	srv := start(t, dir)
	c := talk.Dial(t, srv.Addr)
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range rotKeys {
		value := make([]byte, 4000)
		for i := range value {
			value[i] = byte(rng.Uint32())
		}
		c.MustDo(t, "SET", fmt.Sprint("k", i), string(value))
	}
	if err := srv.Stop(stopMax); err != nil {
		t.Fatal(err)
	}
	largest, size := "", int64(0)
	eachFile(t, dir, "data", ".sst", func(path string) {
		if info, err := os.Stat(path); err == nil && info.Size() > size {
			largest, size = path, info.Size()
		}
	})
	flip(t, largest, int(size/2))
	return dir
}

// TestRotEndsANode: a read of a damaged value gets no answer, rather than a wrong one. The node
// reports the damage and ends. The next start is refused at once with the same report, and not when
// the value is read again.
func TestRotEndsANode(t *testing.T) {
	t.Parallel()
	dir := rotting(t)
	srv := start(t, dir, "--maxmemory", "1") // or the warm-up would read the value first
	c := talk.Dial(t, srv.Addr)
	var err error
	for i := 0; i < rotKeys && err == nil; i++ {
		_, err = c.Do("GET", fmt.Sprint("k", i))
	}
	if err == nil {
		t.Fatal("all values were read")
	}
	<-srv.Done()
	for _, want := range []string{
		"Redoubt cannot go on: bytes of ", "are not those that were written", "checksum mismatch", "restore it from a backup",
	} {
		if said := lastLine(srv.Tail()); !strings.Contains(said, want) {
			t.Errorf("the last words are %q, want %q", said, want)
		}
	}
	for range 2 {
		if said := lastLine(refused(t, dir)); !strings.Contains(said, "was found damaged: bytes of ") ||
			!strings.Contains(said, "remove "+filepath.Join(dir, "DAMAGED")) {
			t.Errorf("the next start says %q", said)
		}
	}
	remove(t, filepath.Join(dir, "DAMAGED"))
	talk.Dial(t, start(t, dir).Addr).Want("DBSIZE", "(integer) 200")
}

// The warm-up reports damage once. It must not end the node that an operator starts for a salvage.
func TestRotFoundByTheWarmUpAllowsASalvage(t *testing.T) {
	t.Parallel()
	dir := rotting(t)
	srv, err := process.Launch(command(), process.MustPort(t), dir)
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Kill()
	awaitExit(t, srv)
	wantFoundDamaged(t, dir)
	remove(t, filepath.Join(dir, "DAMAGED"))
	c := talk.Dial(t, start(t, dir).Addr)
	c.Want("SET timer x PX 300", "OK") // maintenance, which removes it, begins with the warm-up
	process.Await(t, "maintenance has run", func() bool { return c.Field("stats", "expired_keys") == 1 })
	for _, key := range []string{"k0", fmt.Sprint("k", rotKeys-1)} {
		c.Want("STRLEN "+key, "(integer) 4000")
		c.MustDo(t, "GET", key)
	}
	if reads := c.Field("memory", "data_disk_reads"); reads != 2 {
		t.Errorf("%d values were read from disk, want those of the two GETs", reads)
	}
}
