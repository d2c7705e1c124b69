package sm

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// A member that forgot the list at a restart would run a script that the others refuse.
func TestFullDatabasesOutlastARestart(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	const script = "EVAL|return redis.call('SET','k','v')|0"
	r.do(fmt.Sprint(SemanticsCommand, " ", keyspace.SemanticsOfDatabaseLimits))
	r.says(command.Configure+"|database-maxmemory|0 1000", "+OK|")
	r.says(command.SetFullDatabases+"|3|0", "+OK|")
	r.forgetsCompiled()
	r.says(script, "-"+string(command.DatabaseFull(0))+"...")
	r.says(command.SetFullDatabases+"|3", "+OK|")
	r.forgetsCompiled()
	r.says(script, "+OK|")
}
