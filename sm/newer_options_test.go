package sm

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// Release 0.12.0 refuses these options, so all members must until the version is raised.
func TestCountAndPolygonWaitForTheirVersion(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	for _, c := range []struct {
		version keyspace.SemanticsVersion
		want    string
	}{{keyspace.SemanticsOfRelease12, "-ERR syntax error|"}, {keyspace.SemanticsOfRelease13, ":1|"}} {
		r.expect(r.do(fmt.Sprint(SemanticsCommand, " ", c.version)), fmt.Sprintf(":%d|", c.version))
		r.do("GEOADD g 15 37.5 a")
		r.expect(r.do("ZUNIONSTORE d 1 g AGGREGATE COUNT"), c.want)
		r.expect(r.do("GEOSEARCHSTORE d g BYPOLYGON 3 12 37 16 37 16 39"), c.want)
	}
}
