package lua_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/script/lua"
)

var rewrite = flag.Bool("rewrite", false, "write what scripts take now into testdata/golden/scripts.txt")

const goldenFile = "testdata/golden/scripts.txt"

func plainText(v lua.Value) string {
	if s, ok := lua.ToText(v); ok {
		return s
	}
	if v.Kind() == lua.KindBoolean {
		return fmt.Sprint(v.Truth())
	}
	return v.Kind().String()
}

// TestGolden compares what scripts return, and the steps and bytes that they take, with stored
// results. Members of a cluster must agree on all three, so a difference is a change of semantics.
func TestGolden(t *testing.T) {
	text, err := os.ReadFile(goldenFile)
	if err != nil {
		t.Fatal(err)
	}
	s := newLibraries()
	s.Freeze()
	var now strings.Builder
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		script, ok := strings.CutPrefix(line, "> ")
		if !ok {
			if strings.HasPrefix(line, "#") {
				fmt.Fprintln(&now, line)
			}
			continue
		}
		fmt.Fprintln(&now, line)
		chunk, err := lua.Compile("@user_script", script)
		if err != nil {
			t.Fatal(err)
		}
		results, err := s.Run(s.Load(chunk), lua.Limits{StepsMax: 1_000_000, BytesMax: 1_000_000})
		all := make([]string, len(results))
		for i, v := range results {
			all[i] = plainText(v)
		}
		if err != nil {
			all = []string{err.Error()}
		}
		steps, bytes := s.Used()
		fmt.Fprintf(&now, "%s; %d steps, %d bytes\n", strings.Join(all, ", "), steps, bytes)
	}
	if *rewrite {
		if err := os.WriteFile(goldenFile, []byte(now.String()), 0o666); err != nil {
			t.Fatal(err)
		}
		return
	}
	if now.String() != string(text) {
		t.Errorf("-rewrite shows the difference; it is a change of semantics. Now:\n%s", now.String())
	}
}
