package simulate

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

var (
	plant     = flag.Bool("plant", false, "build the simulations with the bugs of testdata/bugs.txt, and look for each")
	firstSeed = flag.Uint64("seed", 1, "the first seed for each bug")
	cpuMax    = flag.Duration("cpu-time", 5*time.Minute, "how long random seeds may look for one bug")
)

const bugVariable = "REDOUBT_PLANTED_BUG"

type bug struct{ name, simulation, scenario string }

// readBugs returns the bugs, and the sources that have all of them, by absolute path.
func readBugs(t *testing.T) (bugs []*bug, sources map[string]string) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	sources = map[string]string{}
	var current *bug
	var file, old string
	for line := range strings.Lines(readFile(t, "testdata/bugs.txt")) {
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
		case "", "#":
		case "==":
			current = new(bug)
			current.name, current.simulation, _ = strings.Cut(rest, " ")
			bugs = append(bugs, current)
		case "scenario":
			current.scenario = rest
		case "file":
			file = filepath.Join(root, rest)
			if sources[file] == "" {
				sources[file] = readFile(t, file)
			}
			dir := filepath.Dir(file)
			sources[filepath.Join(dir, "planted_bug.go")] = fmt.Sprintf("package %s\nimport \"os\"\nvar plantedBug = os.Getenv(%q)\n",
				filepath.Base(dir), bugVariable)
		case "-":
			old = rest
		case "+":
			if n := strings.Count(sources[file], old); n != 1 {
				t.Errorf("%s: %s has %q %d times, want once; adapt testdata/bugs.txt", current.name, file, old, n)
			}
			edited := strings.ReplaceAll(rest, "BUG", fmt.Sprintf("(plantedBug == %q)", current.name))
			sources[file] = strings.Replace(sources[file], old, edited, 1)
		default:
			t.Fatalf("testdata/bugs.txt has an unknown line: %s", line)
		}
	}
	return bugs, sources
}

func readFile(t *testing.T, name string) string {
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeFile(t *testing.T, name string, text []byte) string {
	if err := os.WriteFile(name, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// TestPlantedBugs checks that the edits still fit the source, and with -plant that each is found.
func TestPlantedBugs(t *testing.T) {
	bugs, sources := readBugs(t)
	if !*plant || t.Failed() {
		return
	}
	dir := buildWith(t, sources)
	for _, b := range bugs {
		t.Run(b.name, func(t *testing.T) {
			if b.scenario != "" && !b.isFound(t, dir, b.scenario) {
				t.Error("its scenario misses it")
			}
			if !b.isFound(t, dir, "TestSimulation") && b.scenario == "" {
				t.Error("random seeds miss it, and it has no scenario")
			}
		})
	}
}

// buildWith returns a directory with the test programs. The sources on disk stay as they are.
func buildWith(t *testing.T, sources map[string]string) (dir string) {
	dir = t.TempDir()
	replacements := map[string]string{}
	for file, text := range sources {
		replacements[file] = writeFile(t, filepath.Join(dir, fmt.Sprint(len(replacements), ".go")), []byte(text))
	}
	overlay, err := json.Marshal(struct{ Replace map[string]string }{replacements})
	if err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "test", "-c", "-vet=off", "-o", dir, "-overlay", writeFile(t, filepath.Join(dir, "overlay.json"), overlay),
		"../../../replica", "../../../shards", "./group")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

// isFound reports whether a test finds a violation that its seed does not have without the bug.
func (b *bug) isFound(t *testing.T, dir, test string) bool {
	run := func(planted string, args ...string) ([]byte, *os.ProcessState) {
		cmd := exec.Command(filepath.Join(dir, b.simulation+".test"), append(args, "-test.run=^"+test+"$", "-test.cpu=1")...)
		if b.simulation == "group" {
			cmd.Dir = "group" // it reads dist/cache.conf
		}
		cmd.Env = append(os.Environ(), bugVariable+"="+planted)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState == nil {
			t.Fatal(err)
		}
		return out, cmd.ProcessState
	}
	out, state := run(b.name, fmt.Sprint("-seed=", *firstSeed), fmt.Sprint("-cpu-time=", *cpuMax))
	seconds := (state.UserTime() + state.SystemTime()).Seconds()
	violation := regexp.MustCompile(`VIOLATION in seed (\d+).*`).FindSubmatch(out)
	if violation == nil {
		if !state.Success() {
			t.Fatalf("%s fails without a violation:\n%s", test, out)
		}
		t.Logf("%s finds nothing in %.1f s", test, seconds)
		return false
	}
	if out, state := run("", "-seed="+string(violation[1])); !state.Success() {
		t.Fatalf("%s fails without the bug too:\n%s", test, out)
	}
	t.Logf("%s after %.1f s: %.160s", test, seconds, violation[0])
	return true
}
