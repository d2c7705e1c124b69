package members

import (
	"errors"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/sm"
)

// TestStartWithoutState checks that a startup that finds no state reports that.
func TestStartWithoutState(t *testing.T) {
	g := New(Options{Conf: conf.Default()})
	g.machine = sm.New(sm.Options{})
	if err := g.LoadDirectives(); !errors.Is(err, errNoState) {
		t.Error(err)
	}
}
