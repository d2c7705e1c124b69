package robust

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// smallDisk mounts a disk for the test, in a name space that ends with it, and returns its path.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	runtime.LockOSThread() // never unlocked: the thread ends with its mounts
	dir := t.TempDir()
	err := unix.Unshare(unix.CLONE_NEWNS)
	if err == nil {
		err = unix.Mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	}
	if err == nil {
		err = unix.Mount("tmpfs", dir, "tmpfs", 0, "size="+size)
	}
	if err != nil {
		need.Missing(t, "only root can make a small disk: %v", err)
	}
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}

func resize(t *testing.T, dir, size string) {
	t.Helper()
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_REMOUNT, "size="+size); err != nil {
		t.Fatal(err)
	}
}

func free(t *testing.T, dir string) int64 {
	t.Helper()
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	return int64(st.Bavail) * st.Bsize
}

// TestReserveByDirective: below the reserve, writes that need more space are refused and all other
// commands work. Above it, all writes work again.
func TestReserveByDirective(t *testing.T) {
	srv := start(t, "")
	c := talk.Dial(t, srv.Addr)
	c.Want("SET a 1", "OK")
	c.Want("SET b 1", "OK")
	c.Want("CONFIG SET free-space-reserve 900000gb", "OK")
	const refusal = "(error) NOSPACE free disk space is below free-space-reserve; delete or compact, or make room"
	process.Await(t, "refusal", func() bool { r, _ := c.Do("SET", "a", "2"); return r.Err() != nil })
	c.Want("SET a 2", refusal)
	c.Want("APPEND a 2", refusal)
	c.Want("MULTI", "OK")
	c.Want("SET a 3", refusal)
	c.Want("EXEC", "(error) EXECABORT Transaction discarded because of previous errors.")
	c.Want("GET b", `"1"`)
	c.Want("DEL b", "(integer) 1")
	c.Want("EXPIRE a 1000", "(integer) 1")
	if r, err := c.Do("REVISION"); err != nil || r.Int == 0 {
		t.Errorf("REVISION = %s, %v", r, err)
	} else if _, err := c.Do("COMPACT", fmt.Sprint(r.Int)); err != nil {
		t.Errorf("COMPACT: %v", err)
	}
	c.Want("CONFIG SET free-space-reserve 0", "OK")
	process.Await(t, "writes are taken again", func() bool { r, _ := c.Do("SET", "a", "2"); return r.Err() == nil })
}

// fill writes values of 100 KB on several connections until each is refused or disconnected. It
// returns how many writes each connection had acknowledged, and how many were refused with NOSPACE.
func fill(t *testing.T, addr string, connections int) (acked []int64, refused int64) {
	t.Helper()
	value := strings.Repeat("x", 100<<10)
	acked = make([]int64, connections)
	var count atomic.Int64
	var all sync.WaitGroup
	for id := range connections {
		c := wire.MustDial(t, addr)
		c.Deadline(time.Now().Add(startMax))
		all.Go(func() {
			defer c.Close()
			for {
				r, err := c.Do("SET", fmt.Sprintf("k:%d:%d", id, acked[id]+1), value)
				switch {
				case strings.HasPrefix(r.Text, "NOSPACE"):
					count.Add(1)
					return
				case err != nil:
					if r.Kind == '-' {
						t.Errorf("SET = %s", r)
					}
					return
				}
				acked[id]++
			}
		})
	}
	all.Wait()
	return acked, count.Load()
}

func checkFilled(t *testing.T, c *talk.Client, acked []int64) {
	t.Helper()
	total := int64(0)
	for id, n := range acked {
		total += n
		for k := int64(1); k <= n; k++ {
			if r, err := c.Do("STRLEN", fmt.Sprintf("k:%d:%d", id, k)); err != nil || r.Int != 100<<10 {
				t.Fatalf("connection %d: key %d of %d has %s bytes, %v", id, k, n, r, err)
			}
		}
	}
	t.Logf("%d values were acknowledged and are there", total)
}

// TestReserve: even writers that fill the disk much faster than the server checks it cannot use up
// the reserve.
func TestReserve(t *testing.T) {
	dir := smallDisk(t, "200m")
	srv := start(t, dir, "--free-space-reserve", "80mb", "--ballast-size", "0")
	acked, refused := fill(t, srv.Addr, 8)
	if refused != 8 {
		t.Fatalf("%d of 8 writers were told NOSPACE\n%s", refused, srv.Tail())
	}
	if left := free(t, dir); left < 20<<20 {
		t.Errorf("%d MB of the reserve of 80 are left", left>>20)
	}
	size := int64(200 << 20)
	process.Await(t, "redoubt status names the full disk", func() bool {
		// The writers have stopped close to the reserve, so any space that the node frees would end
		// the alarm.
		size -= max(0, free(t, dir)-60<<20)
		resize(t, dir, fmt.Sprint(size))
		out, _ := exec.Command(binary, "status", "--from", srv.Addr).CombinedOutput()
		return strings.Contains(string(out), "because its disk is full")
	})
	c := talk.Dial(t, srv.Addr)
	checkFilled(t, c, acked)
	c.Want("DEL k:0:1", "(integer) 1")
	resize(t, dir, "600m")
	process.Await(t, "writes are taken again", func() bool { r, _ := c.Do("SET", "a", "2"); return r.Err() == nil })
	srv.Kill()
	acked[0] = 0
	checkFilled(t, talk.Dial(t, start(t, dir).Addr), acked)
}

// TestFullDisk: without a reserve, the log itself runs out of space. The process reports that and
// exits. It deletes its ballast, so it can start again on the same disk, and nothing is lost.
func TestFullDisk(t *testing.T) {
	dir := smallDisk(t, "160m")
	srv := start(t, dir, "--free-space-reserve", "0", "--ballast-size", "48mb")
	ballast := filepath.Join(dir, "ballast")
	process.Await(t, "the ballast", func() bool { info, err := os.Stat(ballast); return err == nil && info.Size() == 48<<20 })
	acked, _ := fill(t, srv.Addr, 4)
	checkFullExit(t, srv)
	if left := free(t, dir); left > 4<<20 {
		t.Logf("%d MB were left", left>>20)
	}
	os.WriteFile(filepath.Join(dir, "filler"), make([]byte, free(t, dir)), 0o600) // no byte is left
	srv = start(t, dir, "--free-space-reserve", "40mb", "--ballast-size", "48mb")
	if _, err := os.Stat(ballast); err == nil {
		t.Error("the ballast is still there")
	}
	c := talk.Dial(t, srv.Addr)
	checkFilled(t, c, acked)
	c.Want("DEL k:0:1", "(integer) 1")
	srv.Kill()
	acked[0] = 0
	resize(t, dir, "600m")
	srv = start(t, dir, "--free-space-reserve", "40mb", "--ballast-size", "48mb")
	checkFilled(t, talk.Dial(t, srv.Addr), acked)
	process.Await(t, "the ballast", func() bool { info, err := os.Stat(ballast); return err == nil && info.Size() == 48<<20 })
}

// checkFullExit checks that the process ended by itself, with the reason in its last line.
func checkFullExit(t *testing.T, srv *process.Server) {
	t.Helper()
	select {
	case <-srv.Done():
	case <-time.After(replyMax):
		t.Fatalf("still there on a full disk\n%s", srv.Tail())
	}
	err := srv.Stop(stopMax)
	if err == nil || !strings.Contains(err.Error(), "exit status") {
		t.Errorf("ended with %v, want an exit status other than 0", err)
	}
	if last := lastLine(srv.Tail()); !strings.Contains(last, "is full") || !strings.Contains(last, "nothing acknowledged is lost") {
		t.Errorf("the last line is %q", last)
	}
}

// TestFullDiskWithoutBallast: a start that is impossible is refused with the reason.
func TestFullDiskWithoutBallast(t *testing.T) {
	dir := smallDisk(t, "100m")
	srv := start(t, dir, "--free-space-reserve", "0", "--ballast-size", "0")
	acked, _ := fill(t, srv.Addr, 4)
	checkFullExit(t, srv)
	os.WriteFile(filepath.Join(dir, "filler"), make([]byte, free(t, dir)), 0o600)
	if said := refused(t, dir); !strings.Contains(lastLine(said), "full") {
		t.Errorf("the last line is %q", lastLine(said))
	}
	resize(t, dir, "600m")
	checkFilled(t, talk.Dial(t, start(t, dir).Addr), acked)
}

// A leader whose disk runs full exits, and the clients of the others only wait. With more space it
// returns, and gets what it has missed.
func TestFullDiskOfAMember(t *testing.T) {
	dir := smallDisk(t, "100m")
	r := cluster.MustRig(t, binary, "--free-space-reserve", "0", "--ballast-size", "0", "--durability", "replicated")
	for i := range 3 {
		n, err := r.Add()
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			n.Dir = dir
		} else {
			n.Args = []string{"--join", r.Nodes[0].Addr()}
		}
		n.MustStart(t)
	}
	if err := r.AwaitVoters(3); err != nil {
		t.Fatal(err)
	}
	full, c := r.Nodes[0], talk.Dial(t, r.Nodes[1].Addr())
	os.WriteFile(filepath.Join(dir, "filler"), make([]byte, free(t, dir)), 0o600)
	const values = 400 // more than fits into the files that it has allocated
	for i := range values {
		c.MustDo(t, "SET", fmt.Sprint("k:0:", i+1), strings.Repeat("x", 100<<10))
	}
	checkFullExit(t, full.Srv)
	resize(t, dir, "600m")
	full.MustStart(t)
	checkFilled(t, talk.Dial(t, full.Addr()), []int64{values})
}

func TestDiskWithoutSize(t *testing.T) {
	c := talk.Dial(t, start(t, smallDisk(t, "0")).Addr)
	c.Want("SET k v", "OK")
	c.Want("SAVE", "OK")
}
