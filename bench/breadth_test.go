package main

import (
	"runtime"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

func TestBreadthMeasuresTheChosenKind(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the benchmarks need Linux")
	}
	need.Program(t, "redis-server")
	var out strings.Builder
	if err := run(words("breadth -only pending -scale 0.01"), &out); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); strings.Count(text, "| pending entries |") != 2 || !strings.Contains(text, "The median ratio of 2 cases") {
		t.Errorf("want two rows and their median:\n%s", text)
	}
}
