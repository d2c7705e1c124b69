// Command mutate measures whether the tests notice bugs that nobody has thought of. It draws small
// mechanical changes from a seed, and runs the tests of the area on each: make mutate.
//
// A change reaches the compiler through an overlay, so the source is never written. The same seed
// and source give the same changes. A survivor asks for a stronger invariant or model, or shows
// code that makes no difference. A flaky test counts as noticing, so the report names the test.
package main

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// area is code to change, and the packages that should notice, the quickest first.
type area struct{ name, files, packages string }

var areas = []area{
	{"replica", "replica/*.go replica/internal/*/*.go", "./replica/internal/... ./replica"},
	{"members", "members/*.go members/*/*.go members/internal/*/*.go", "./members/... ./server ./cmd/redoubt ./test/cluster"},
	{"scope", "clients/internal/absent/*.go clients/internal/peers/*.go clients/internal/reporter/*.go keyspace/subscribers/*.go",
		"./clients ./server ./test/cluster"},
	{"admin", "server/internal/admin/*.go", "./server ./cmd/redoubt ./test/features ./test/backup ./test/cluster"},
	{"encodings", "keyspace/internal/bloom/*.go keyspace/internal/hll/*.go keyspace/internal/murmur/*.go keyspace/internal/number/*.go",
		"./keyspace/internal/... ./keyspace ./command ./test/corpus"},
	{"commit", "commit/*.go", "./commit ./clients ./server"},
	{"mvcc", "mvcc/*.go mvcc/internal/*/*.go", "./mvcc/... ./keyspace ./sm"},
	{"eviction", "keyspace/evict*.go command/evict.go commit/admission*.go server/maxmemory.go", "./commit ./keyspace ./sm ./server"},
}

var (
	seed     = flag.Uint64("seed", 0, "of the choice of changes; 0 draws one")
	count    = flag.Int("count", 40, "changes to test, taken from the areas in turn")
	only     = flag.String("of", "", "areas, separated by spaces; the default is all")
	since    = flag.String("since", "", "a commit: instead of the areas, change the lines that are new since then")
	packages = flag.String("packages", "", "to test after the changed one, instead of those of the area")
	timeout  = flag.String("timeout", "10m", "after which the tests of a package count as hanging")
)

func main() {
	flag.Parse()
	log.SetFlags(0)
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	chosen, err := chooseAreas()
	if err != nil {
		return err
	}
	seed := cmp.Or(*seed, rand.Uint64())
	fmt.Println("seed", seed)
	noticed := 0
	for i, a := range chosen[:max(0, min(len(chosen), *count))] {
		n, err := a.sample(seed, (*count+len(chosen)-1-i)/len(chosen))
		if err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
		noticed += n
	}
	fmt.Printf("%d of %d changes were noticed\n", noticed, *count)
	return nil
}

func chooseAreas() (chosen []area, err error) {
	if *since != "" {
		return []area{{name: "since " + *since, packages: "./clients ./server ./test/cluster"}}, nil
	}
	for name := range strings.FieldsSeq(*only) {
		i := slices.IndexFunc(areas, func(a area) bool { return a.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no area %q: see test/mutate/main.go", name)
		}
		chosen = append(chosen, areas[i])
	}
	if chosen == nil {
		return areas, nil
	}
	return chosen, nil
}

// sample tests n changes that compile, and returns how many were noticed.
func (a area) sample(seed uint64, n int) (noticed int, err error) {
	changes, err := changesIn(strings.Fields(a.files))
	if *since != "" {
		changes, err = changesSince(*since)
	}
	if err != nil {
		return 0, err
	}
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(changes), func(i, j int) { changes[i], changes[j] = changes[j], changes[i] })
	if failure := a.test("", ""); failure != "" {
		return 0, fmt.Errorf("the tests fail without a change: %s", failure)
	}
	dir, err := os.MkdirTemp("", "redoubt-mutate-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	for _, c := range changes {
		overlay, err := writeOverlay(dir, c)
		if err != nil {
			return 0, err
		}
		own := "./" + filepath.Dir(c.at.Filename)
		if exec.Command("go", "build", "-overlay="+overlay, own).Run() != nil {
			continue // for example, a dropped call was the only use of a variable
		}
		if failure := a.test(overlay, own); failure == "" {
			fmt.Println("SURVIVED", c)
		} else {
			noticed++
			fmt.Printf("noticed  %s\n         %s\n", c, failure)
		}
		if n--; n == 0 {
			return noticed, nil
		}
	}
	return 0, fmt.Errorf("%d more changes are needed than there are", n)
}

func writeOverlay(dir string, c change) (string, error) {
	changed, overlay := filepath.Join(dir, "changed.go"), filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]map[string]string{"Replace": {c.at.Filename: changed}})
	return overlay, cmp.Or(err, os.WriteFile(changed, []byte(c.apply()), 0o600), os.WriteFile(overlay, text, 0o600))
}

var failureLine = regexp.MustCompile(`(?m)^(--- FAIL|panic:|fatal error:|FAIL\s).*`)

// test returns the first failure, or "" if all tests pass. It begins with the changed package,
// whose result the go command then takes from its cache.
func (a area) test(overlay, changedPackage string) string {
	for pattern := range strings.FieldsSeq(changedPackage + " " + cmp.Or(*packages, a.packages)) {
		cmd := exec.Command("go", "test", "-vet=off", "-ldflags="+process.InvariantsFlag,
			"-short", "-failfast", "-timeout="+*timeout, pattern)
		if overlay != "" {
			// Suites build the server themselves, which the cache of test results does not see.
			cmd.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay)
			if strings.HasPrefix(pattern, "./test/") {
				cmd.Args = append(cmd.Args, "-count=1")
			}
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			return pattern + ": " + cmp.Or(string(failureLine.Find(out)), err.Error())
		}
	}
	return ""
}
