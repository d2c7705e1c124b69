package memory

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestLimitOfGroups(t *testing.T) {
	for _, c := range []struct {
		name, groups, files string
		want                int64
	}{
		{"a container", "0::/", "memory.max=5", 5},
		{"a service", "0::/slice/unit", "slice/unit/memory.max=5 slice/memory.max=max slice/other/memory.max=1", 5},
		{"its slice has less", "0::/slice/unit", "slice/unit/memory.max=5 slice/memory.max=3", 3},
		{"version 1", "2:cpu:/other\n1:memory:/unit\n0::/", "memory/unit/memory.limit_in_bytes=5 memory/memory.limit_in_bytes=9", 5},
		{"a container of version 1", "1:memory:/docker/abc", "memory/memory.limit_in_bytes=5", 5},
		{"no limit", "0::/unit", "unit/memory.max=max", 0},
	} {
		system := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups + "\n")}}
		for file := range strings.FieldsSeq(c.files) {
			name, text, _ := strings.Cut(file, "=")
			system["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got := ofCgroups(system); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}
