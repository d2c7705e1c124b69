package memory

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

// TestLimitOfCgroups calls SoftLimit in a child process, whose root directory has the files of a
// case.
func TestLimitOfCgroups(t *testing.T) {
	const rootVariable = "REDOUBT_TEST_CHROOT"
	if root := os.Getenv(rootVariable); root != "" {
		if err := syscall.Chroot(root); err != nil {
			t.Fatal(err)
		}
		fmt.Println(SoftLimit())
		return
	}
	if os.Geteuid() != 0 {
		need.Missing(t, "chroot needs root")
	}
	const v1, v2 = " /cgroup rw - cgroup cgroup rw,memory", " /cgroup rw - cgroup2 cgroup2 rw"
	for _, c := range []struct {
		name, groups, mount, files string
		want                       int64
	}{
		{"a container", "0::/", "/" + v2, "memory.max=5", 5},
		{"a service", "0::/slice/unit", "/" + v2, "slice/unit/memory.max=5 slice/memory.max=max slice/other/memory.max=1", 5},
		{"its slice has less", "0::/slice/unit", "/" + v2, "slice/unit/memory.max=5 slice/memory.max=3", 3},
		{"version 1", "2:cpu:/other\n1:memory:/unit\n0::/", "/" + v1, "unit/memory.limit_in_bytes=5 memory.limit_in_bytes=9", 5},
		{"a container of version 1", "1:memory:/docker/abc", "/docker/abc" + v1, "memory.limit_in_bytes=5", 5},
		{"MemoryHigh", "0::/slice/unit", "/" + v2, "slice/unit/memory.max=max slice/unit/memory.high=5", 5},
		{"MemoryHigh of the slice", "0::/slice/unit", "/" + v2, "slice/unit/memory.high=5 slice/memory.high=3 slice/x/memory.high=1", 3},
		{"MemoryMax is lower", "0::/unit", "/" + v2, "unit/memory.max=4 unit/memory.high=5", 4},
		{"a container's memory.high", "0::/", "/" + v2, "memory.max=9 memory.high=5", 5},
		{"a mounted subtree", "0::/docker/abc/unit", "/docker/abc" + v2, "unit/memory.high=5", 5},
		{"no limit", "0::/unit", "/" + v2, "unit/memory.max=max unit/memory.high=max", OfMachine()},
	} {
		system := fstest.MapFS{
			"proc/self/cgroup":    {Data: []byte(c.groups + "\n")},
			"proc/self/mountinfo": {Data: []byte("2 1 0:9 " + c.mount + "\n")},
		}
		for file := range strings.FieldsSeq(c.files) {
			name, text, _ := strings.Cut(file, "=")
			system["cgroup/"+name] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		root := t.TempDir()
		if err := os.CopyFS(root, system); err != nil {
			t.Fatal(err)
		}
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = []string{rootVariable + "=" + root}
		if out, err := child.CombinedOutput(); c.want == 0 || !strings.HasPrefix(string(out), fmt.Sprintln(c.want)) {
			t.Errorf("%s: %q, %v; want %d", c.name, out, err, c.want)
		}
	}
}
