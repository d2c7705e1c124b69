package sm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// Release 0.13.0 stores the value again, so all members must until the version is raised.
func TestFieldDeadlineStoresNoValue(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	page := strings.Repeat("p", 20_000)
	for _, version := range []keyspace.SemanticsVersion{keyspace.SemanticsOfRelease13, keyspace.SemanticsOfFieldDeadlines} {
		r.expect(r.do(fmt.Sprint(SemanticsCommand, " ", version)), fmt.Sprintf(":%d|", version))
		r.do("HSET h f " + page)
		for _, line := range []string{
			"HEXPIRE h 1000", "HPEXPIRE h 2000000", "HEXPIREAT h 4102444800", "HPEXPIREAT h 4102444800123", "HPERSIST h",
			"HGETEX h EX 1000", "HGETEX h PERSIST",
		} {
			before := r.revision()
			r.do(line + " FIELDS 1 f")
			c, err := r.m.Checkpoint()
			if err != nil {
				t.Fatal(err)
			}
			var written bytes.Buffer
			if _, err := c.WriteIncrement(&written, before, nil); err != nil || c.Close() != nil || r.revision() == before {
				t.Fatalf("%s leads from revision %d to %d: %v", line, before, r.revision(), err)
			}
			if got, want := written.Len() > len(page), version < keyspace.SemanticsOfFieldDeadlines; got != want {
				t.Errorf("version %d: %s writes %d bytes", version, line, written.Len())
			}
		}
		r.reopen()
		r.expect(r.do("HGET h f"), fmt.Sprintf("$%d|%s|", len(page), page))
	}
}
