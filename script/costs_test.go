//go:build unix

package script

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

var (
	rewriteCosts = flag.Bool("rewrite-costs", false, "write what scripts cost now into "+costsFile)
	stepMax      = flag.Duration("step-max", 0, "measure the processor time of a step in each script of "+costsFile+", and fail above this")
)

const costsFile = "testdata/costs.txt"

// probe compiles a line of costsFile. Its values have the size n, and its operation is repeated.
func probe(t *testing.T, line string, n, rounds int) *Script {
	before, each, _ := strings.Cut(line[1:], "|")
	s, err := Compile("h", fmt.Sprintf(`local N = %d
		local function rep(s) return s:rep(N) end
		local function list(n, v) local t = {} for i = 1, n do t[i] = v or i end return t end
		local function holes(n) local t = list(n) for i = 1, n do t[i] = nil end return t end
		%s for _ = 1, %d do %s end`, n, before, rounds, each), Limits{})
	if err != nil {
		t.Fatal(line, err)
	}
	return s
}

func costLines(t *testing.T) []string {
	text, err := os.ReadFile(costsFile)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// TestCosts: the costs decide where a script in the log is aborted, so any difference is a change
// of semantics. They depend neither on what an engine ran before, nor on whether the node writes
// the script's log messages.
func TestCosts(t *testing.T) {
	lines, used := costLines(t), [2]*Engine{NewEngine(), NewEngine()}
	now := lines[0] + "\n"
	for i, line := range lines {
		if line[0] != '>' {
			continue
		}
		s := probe(t, line, 1024, 2)
		cost := func(e *Engine, strict bool, log func(int, string)) string {
			if e.luaState == nil {
				e.prepare(Limits{StrictAccounting: strict})
			}
			state := e.luaState
			if v, err := e.Run(RunRequest{Script: s, Commands: echo{}, Log: log,
				Limits: Limits{StepsMax: 1e8, BytesMax: 32 << 20, StrictAccounting: strict}}); err != nil || v.IsError() {
				t.Errorf("%s: %s %v", line, v.Text(), err)
			}
			return fmt.Sprint(state.Used())
		}
		basic, strict := cost(used[0], false, nil), cost(used[1], true, nil)
		if fresh := cost(NewEngine(), true, func(int, string) {}); fresh != strict {
			t.Errorf("%s costs %s in a new engine, and %s in a used one", line, fresh, strict)
		}
		got := basic + ", " + strict
		if now += line + "\n" + got + "\n"; !*rewriteCosts && got != lines[i+1] {
			t.Errorf("%s costs %s, want %s", line, got, lines[i+1])
		}
	}
	if *rewriteCosts {
		if err := os.WriteFile(costsFile, []byte(now), 0o666); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTimeOfSteps(t *testing.T) {
	if *stepMax == 0 {
		t.Skip("needs -step-max, since the result depends on the machine")
	}
	const steps = 10_000_000
	for _, line := range costLines(t) {
		if line[0] != '>' {
			continue
		}
		s, began := probe(t, line, 1<<16, steps), cpuTime(t)
		_, err := NewEngine().Run(RunRequest{
			Script: s, Commands: echo{}, Limits: Limits{StepsMax: steps, BytesMax: 128 << 20, StrictAccounting: true},
		})
		step := (cpuTime(t) - began) / steps
		if t.Logf("%v %s", step, line); step > *stepMax {
			t.Errorf("a step takes more than %v; the script ended with: %v", *stepMax, err)
		}
	}
}

func cpuTime(t *testing.T) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
