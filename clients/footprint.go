package clients

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

// declareFootprint stages what the scripts among the commands of a bounded attempt are expected to
// write, so that followers go on reading other keys: see command.Footprint.
func (l *loop) declareFootprint(commands []queuedCommand) {
	if l.svc.replica.IsSingleNode() || !l.svc.hasSemantics(keyspace.SemanticsOfScriptFootprints) {
		return
	}
	var prefixes command.Prefixes
	isPredicted := false
	for _, q := range commands {
		if !q.cmd.RunsScript() {
			continue
		}
		if prefixes, isPredicted = l.svc.machine.Scripting().PredictPrefixes(prefixes, q.cmd.Spec, q.args); !isPredicted {
			return
		}
	}
	if isPredicted {
		l.stagedWrites.encodedRequests = sm.AppendFootprint(l.stagedWrites.encodedRequests, prefixes)
	}
}
