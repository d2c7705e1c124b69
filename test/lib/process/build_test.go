package process

import (
	"os"
	"strings"
	"testing"
)

// The linker ignores a variable that does not exist. A test of mvcc/internal/slab notices that for
// the Makefile's flag.
func TestInvariantsAreLinkedAsByMakefile(t *testing.T) {
	makefile, err := os.ReadFile("../../../Makefile")
	check(t, err)
	if !strings.Contains(string(makefile), "-ldflags="+InvariantsFlag) {
		t.Errorf("the Makefile does not link with %s", InvariantsFlag)
	}
}
