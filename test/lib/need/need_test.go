package need

import (
	"runtime"
	"sync"
	"testing"
)

// recorder notes how a test ends.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Skip(...any)           { r.end("skipped") }
func (r *recorder) Fatalf(string, ...any) { r.end("failed") }

func (r *recorder) end(outcome string) {
	r.outcome = outcome
	runtime.Goexit()
}

func TestMissingProgramFailsOnlyInStrictMode(t *testing.T) {
	for _, c := range []struct{ strict, program, want string }{
		{"", "sh", "ran"},
		{"1", "sh", "ran"},
		{"", "no-such-program", "skipped"},
		{"1", "no-such-program", "failed"},
	} {
		t.Setenv(strictVariable, c.strict)
		r := &recorder{t, "ran"}
		var test sync.WaitGroup
		test.Go(func() { Program(r, c.program) })
		test.Wait()
		if r.outcome != c.want {
			t.Errorf("with %s=%s, a test that needs %s %s, want %s", strictVariable, c.strict, c.program, r.outcome, c.want)
		}
	}
}

func TestPartialFailsOnlyInStrictMode(t *testing.T) {
	for strict, want := range map[string]string{"": "ran", "1": "failed"} {
		t.Setenv(strictVariable, strict)
		r := &recorder{t, "ran"}
		var test sync.WaitGroup
		test.Go(func() { Partial(r, "a check is left out") })
		test.Wait()
		if r.outcome != want {
			t.Errorf("with %s=%s, a partial test %s, want %s", strictVariable, strict, r.outcome, want)
		}
	}
}

func TestCIRunsAllCases(t *testing.T) {
	t.Setenv(strictVariable, "1")
	t.Setenv(quickVariable, "1")
	if IsQuick() || Count(400) != 400 {
		t.Errorf("CI would run %d of 400 cases", Count(400))
	}
}
