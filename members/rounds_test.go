package members

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/client"
)

func TestErrorDeduper(t *testing.T) {
	var c errorDeduper
	a, b := errors.New("a"), errors.New("b")
	for i, step := range []struct {
		about string
		err   error
		isNew bool
	}{{"x", nil, false}, {"x", a, true}, {"x", a, false}, {"y", a, true}, {"x", b, true}, {"x", a, true}, {"x", nil, false},
		{"x", a, true}} {
		if got := c.isNew(step.about, step.err); got != step.isNew {
			t.Errorf("step %d: isNew(%s, %v) = %v", i, step.about, step.err, got)
		}
	}
}

// TestRefusalIsLogged checks that a node that members refuse logs it, and does not repeat that
// every second.
func TestRefusalIsLogged(t *testing.T) {
	var log strings.Builder
	g := New(Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
	for _, reply := range []string{"NOAUTH Authentication required.", "WRONGPASS invalid username-password pair"} {
		log.Reset()
		for range 2 {
			g.logRefusal("a:1", fmt.Errorf("a:1: %w", client.ErrorReply(reply)))
		}
		if said := log.String(); strings.Count(said, reply) != 1 || !strings.Contains(said, "set join-user and join-password") {
			t.Errorf("of two times %s the log says\n%s", reply, said)
		}
	}
	log.Reset()
	if g.logRefusal("b:1", io.EOF); log.Len() > 0 {
		t.Errorf("of a member that is not there the log says\n%s", log.String())
	}
}
