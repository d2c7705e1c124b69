package settings

import (
	"errors"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/sm"
)

// TestStartWithoutState checks that a startup that finds no state reports that.
func TestStartWithoutState(t *testing.T) {
	s := New(Options{Conf: conf.Default()})
	s.machine = sm.New(sm.Options{})
	if err := s.Load(false); !errors.Is(err, errNoState) {
		t.Error(err)
	}
}
