package sm

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// A fork cannot undo one command of a MULTI block. If such a command has written and then passes a limit, the block could go to the log. But
// all members would run it up to that limit again, while all clients wait. So the block begins on a new fork, which refuses that command
// without running it.

// refusalsMax is how often a block begins again before it goes to the log.
const refusalsMax = 3

// refusals are the writes of a job that have passed a limit on earlier forks.
type refusals struct {
	byWrite map[int]refusal // by their number among the job's writes
	writes  int             // that have begun on the present fork
	another bool            // the present fork has added one
}

type refusal struct {
	reply resp.Value
	spent keyspace.Spending
}

// known begins a write. It returns the reply if the write is to be refused.
func (r *refusals) known(tx *keyspace.Tx) (reply resp.Value, ok bool) {
	r.writes++
	was, ok := r.byWrite[r.writes]
	if ok {
		tx.SetSpending(was.spent)
	}
	return was.reply, ok
}

// note is called before a write that has passed a limit is rolled back to mark. r is nil in apply.
func (r *refusals) note(tx *keyspace.Tx, mark *keyspace.Mark, reply resp.Value) {
	if r != nil && tx.ForkChanged(mark) && len(r.byWrite) < refusalsMax {
		r.byWrite[r.writes], r.another = refusal{reply, tx.Spending()}, true
	}
}
