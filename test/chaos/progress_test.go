package chaos

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// A history in which every request failed violates nothing. So a run also fails for an error that
// no fault explains, and for an operation that hardly ever succeeds.

// An operation needs one success in attemptsPerSuccess attempts, until it has successesEnough.
const (
	attemptsPerSuccess = 5
	successesEnough    = 10
	progressMax        = 2 * time.Minute // without faults, for reaching that
)

// isExpectedError reports whether faults can make a command fail with this text.
func isExpectedError(command, text string) bool {
	switch code, _, _ := strings.Cut(text, " "); code {
	case "NOQUORUM", "LOADING", "BUSY", "NOSPACE", "TIMEOUT", "APPLIED", "TRYAGAIN":
		return true
	case "MOVED", "CLUSTERDOWN":
		return *sharded
	case "NOLEASE":
		return command == "LEASE"
	case "COMPACTED":
		return command == "AT" || command == "XREAD"
	case "EXECABORT":
		_, cause, ok := strings.Cut(text, "because of: ")
		return !ok || isExpectedError(command, cause)
	}
	// The source of a replica group is a full cache, and its indexes take a moment to arrive.
	return *replicated && (strings.HasPrefix(text, "OOM") || strings.Contains(text, "no such index")) || isTooNew(text)
}

// isTooNew reports whether a command was refused because the release of -mixed lacks it.
func isTooNew(text string) bool {
	return *mixed != "" && (strings.Contains(text, "unknown command") || strings.Contains(text, "in force when all members"))
}

func (tr *harness) checkErrors(c *client) {
	if c.unexpected != nil {
		tr.Errorf("no fault explains the error of client %d: %s", c.id, clip(c.unexpected.Error()))
		c.unexpected = nil
	}
}

// awaitProgress lets the clients continue after the faults, until each operation has succeeded
// often enough. A busy machine, or a round that was one long outage, only makes that take longer.
func (tr *harness) awaitProgress(histories []*history) {
	for i, w := range tr.workloads {
		err := process.Until(progressMax, func() error {
			if tr.Failed() || w.clientsPerNode == 0 {
				return nil
			}
			histories[i].mu.Lock()
			ops := histories[i].ops // clients only append
			histories[i].mu.Unlock()
			return checkProgress(ops, tr.now())
		})
		if err != nil {
			tr.Errorf("%s, %s after the last fault: %v", w.name, progressMax, err)
		}
	}
}

// checkProgress ignores operations that are only sent to begin a round or to recover from a
// failure, and those that have stopped failing: more of them may never be sent.
func checkProgress(ops []op, now time.Duration) (err error) {
	attempts, successes := tally{}, tally{}
	failing := map[string]bool{}
	for _, o := range ops {
		if o.client < 0 || o.kind == kindCountPrefix || o.kind == etcdList || isTooNew(o.reply.Text) {
			continue
		}
		if attempts[o.kind]++; o.ok() {
			successes[o.kind]++
		} else if now-o.end < 2*replyMax {
			failing[o.kind] = true
		}
	}
	if successes.total() == 0 {
		return errors.New("no operation has succeeded")
	}
	for _, kind := range slices.Sorted(maps.Keys(failing)) {
		if successes[kind] < min(successesEnough, attempts[kind]/attemptsPerSuccess) {
			err = errors.Join(err, fmt.Errorf("%s has succeeded %d of %d times", kind, successes[kind], attempts[kind]))
		}
	}
	return err
}

func TestCheckProgress(t *testing.T) {
	repeat := func(n int, kind string, result outcome) []op {
		return slices.Repeat([]op{{kind: kind, result: result}}, n)
	}
	for _, c := range []struct {
		sets, gets, failedGets int
		passes                 bool
	}{{0, 0, 0, false}, {0, 0, 1, false}, {99, 0, 4, true}, {99, 0, 5, false}, {99, 9, 999, false}, {99, 10, 999, true}} {
		ops := slices.Concat(repeat(c.sets, "SET", done), repeat(c.gets, "GET", done), repeat(c.failedGets, "GET", refused))
		if err := checkProgress(ops, 0); (err == nil) != c.passes {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestCheckErrors(t *testing.T) {
	for text, want := range map[string]bool{
		"TIMEOUT of a write": true, "ERR syntax error": false, "NOLEASE no such lease": false, "BUSYKEY exists": false,
		"EXECABORT Transaction discarded because of: NOSPACE left": true, "EXECABORT Transaction discarded because of: NOPERM no": false,
	} {
		if got := isExpectedError("EXEC", text); got != want {
			t.Errorf("%q is expected: %v, want %v", text, got, want)
		}
	}
}
