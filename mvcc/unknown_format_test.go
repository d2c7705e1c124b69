package mvcc

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestNewerIsNotDamaged(t *testing.T) {
	decode := func(b ...byte) error { return new(diskRecord).decode(Revision{Main: 1}, b) }
	restore := func(text string) error {
		return Restore(Options{Dir: "r", FS: vfs.NewMem()}, strings.NewReader(text), nil)
	}
	for name, c := range map[string]struct{ got, want error }{
		"a record's format":   {decode(recordFormat+1, kindPut, 0), ErrNewerFormat},
		"a record's kind":     {decode(recordFormat, 200, 0), ErrNewerFormat},
		"a retired kind":      {decode(recordFormat, 6, 0), errRecord},
		"zeros":               {decode(0, 0, 0), errRecord},
		"a short record":      {decode(recordFormat + 1), errRecord},
		"a snapshot's format": {restore("redoubt snapshot\x02"), ErrNewerFormat},
		"no snapshot":         {restore("something other \x02"), ErrSnapshot},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: %v, want %v", name, c.got, c.want)
		}
	}
}
