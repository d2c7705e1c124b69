package slab

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"unsafe"
)

// No mapping leaves its page size to the system, whose default may be huge pages.
func TestMappingsChooseTheirPageSize(t *testing.T) {
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		t.Skip("this kernel has no transparent huge pages")
	}
	small, _ := mapMemory(regionSmall, false)
	huge, _ := mapMemory(regionHuge, true)
	for name, c := range map[string]struct {
		mem  []byte
		flag string
	}{"small": {small, " nh"}, "huge": {huge, " hg"}, "growable": {reserve(hugePage, regionSmall), " nh"}} {
		if c.mem == nil {
			continue // address space is limited
		}
		if flags := mappingFlags(uintptr(unsafe.Pointer(&c.mem[0]))); !strings.Contains(flags, c.flag) {
			t.Errorf("%s: %q lacks %q", name, flags, c.flag)
		}
		unmapMemory(c.mem)
	}
}

func mappingFlags(address uintptr) string {
	text, _ := os.ReadFile("/proc/self/smaps")
	contains := false
	for line := range strings.Lines(string(text)) {
		var start, end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &start, &end); err == nil {
			contains = start <= address && address < end
		} else if contains && strings.HasPrefix(line, "VmFlags:") {
			return line
		}
	}
	return ""
}
