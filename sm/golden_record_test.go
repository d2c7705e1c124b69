package sm

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/release"
)

var recordGolden = flag.Bool("record", false, "have each release write its golden file; it needs the history of the repository")

// TestGoldenRecord hands the encoded logs to each release whose file is not frozen. An overlay adds
// a recorder to the tests of that release's package sm.
func TestGoldenRecord(t *testing.T) {
	if !*recordGolden {
		t.Skip("it compiles the releases: `make golden-released` runs it")
	}
	for _, r := range release.All() {
		if !r.IsFrozen() {
			t.Run(r.Version, func(t *testing.T) { record(t, r) })
		}
	}
}

func record(t *testing.T, r release.Release) {
	must := func(text string, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	dir := t.TempDir()
	write := func(name string, data []byte, err error) string {
		path := must(filepath.Join(dir, name), err)
		return must(path, os.WriteFile(path, data, 0o600))
	}
	type encoded struct {
		Name    string
		Entries [][]byte
	}
	var logs []encoded
	for _, log := range goldenLogs(t, r.Semantics) {
		e := encoded{Name: log.name}
		for _, entry := range log.entries {
			e.Entries = append(e.Entries, entry.data)
		}
		logs = append(logs, e)
	}
	data, err := json.Marshal(logs)
	input := write("logs.json", data, err)

	source := must(r.Source())
	data, err = os.ReadFile("testdata/golden/recorder.go.txt")
	recorder := write("recorder.go", data, err)
	data, err = json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(source, "sm", "recorder_test.go"): recorder}})
	overlay := write("overlay.json", data, err)

	cmd := exec.Command("go", "test", "-C", source, "-overlay", overlay, "-vet=off", "-count=1", "-run", "^TestRecorder$", "./sm")
	cmd.Env = append(os.Environ(), "GOLDEN_LOGS="+input, "GOLDEN_FILE="+must(filepath.Abs(goldenPath(r.Semantics))))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
