package redistest

import (
	"os"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/script/lua"
)

// Lines runs the scripts of a file. Each script follows a >, and its results or its error are on
// the next line. redis-server must give the same results, except for lines that begin with
// "ours: ".
func Lines(t *testing.T, file string, newState func() *lua.State) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var scripts, want []string
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		if script, ok := strings.CutPrefix(line, "> "); ok {
			scripts = append(scripts, script)
		} else if len(want) < len(scripts) {
			want = append(want, line)
		}
	}
	if len(scripts) == 0 || len(want) != len(scripts) {
		t.Fatalf("%s has %d scripts and %d results", file, len(scripts), len(want))
	}
	for i, got := range Run(t, newState(), scripts...) {
		if got != strings.TrimPrefix(want[i], "ours: ") {
			t.Errorf("%s\n gives %s\n want  %s", scripts[i], got, want[i])
		}
	}
	for i, got := range Eval(t, Start(t).Dial(t), showScript, scripts...) {
		if got != want[i] && !strings.HasPrefix(want[i], "ours: ") {
			t.Errorf("%s\n in redis gives %s\n want           %s", scripts[i], got, want[i])
		}
	}
}
