package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/manual"
)

func TestSkippedIndexIsLoggedAsInManual(t *testing.T) {
	t.Parallel()
	p, log := newPrimary(t), &talk.Log{}
	startNodeLogging(t, log).dial(t).Want("REPLICAOF "+strings.Replace(p.Addr().String(), ":", " ", 1), "OK")
	p.expect("PSYNC ? -1").sendFullCopy(dumpWithIndex())
	p.answer(map[string]string{
		"FT._LIST":      "books",
		"FT.INFO books": "index_definition <key_type HASH> attributes <<identifier a attribute a type GEOSHAPE>>",
	})
	line := manual.Example(t, "replica-groups.md", "level=WARN", "\n  ", " ")
	process.Await(t, "the log has "+line, func() bool { return strings.Contains(log.String(), line) })
}
