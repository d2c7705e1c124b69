package diagnose

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/clients/internal/grouplog"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// CommandLog declares COMMANDLOG of Valkey. It shows the slow log, and two more logs of the same
// form.
func (env *Env) CommandLog() []sessionCommand {
	const kinds = "<SLOW | LARGE-REQUEST | LARGE-REPLY>"
	one := func(name, syntax, summary string, args int, f logHandler, tips ...string) sessionCommand {
		c := declare.Node(name, syntax, summary, "8.1.0", command.Exactly(args), command.Admin|declare.Anytime, 0, env.onCommandLog(f))
		c.Tips = append([]string{"request_policy:all_nodes"}, tips...)
		return c
	}
	container := declare.Node("COMMANDLOG", "", "Groups the subcommands for the logs of slow commands, large requests and large replies.",
		"8.1.0",
		command.AtLeast(2), 0, 0, nil,
		one("GET", "count "+kinds, "Returns the newest entries of a log.", 4, logEntries, "nondeterministic_output"),
		one("LEN", kinds, "Counts a log's entries.", 3, logLength, "response_policy:agg_sum", "nondeterministic_output"),
		one("RESET", kinds, "Empties a log.", 3, logReset, "response_policy:all_succeeded"),
		declare.Help[Session]("8.1.0", 0),
	)
	return []sessionCommand{declare.Added(keyspace.SemanticsOfWork, container)}
}

type (
	commandLog = grouplog.Log[diagnostics.LoggedCommand]
	logHandler func(s Session, log commandLog, args [][]byte) resp.Value
)

// The name of the slow log.
const slowKind = "SLOW"

// Log returns the log of a kind. Its Entries are nil if there is none.
func (env *Env) Log(kind []byte) grouplog.Log[diagnostics.LoggedCommand] {
	name := strings.ToUpper(string(kind))
	i := slices.Index([]string{slowKind, "LARGE-REQUEST", "LARGE-REPLY"}, name)
	if i < 0 {
		return commandLog{}
	}
	own := [...]*diagnostics.CommandLog{&env.Stats.SlowLog, env.LargeRequests, env.LargeReplies}[i]
	return commandLog{Name: name, Entries: own, Max: own.Max(), Numbering: &env.logIDs[i],
		Identify: func(e *diagnostics.LoggedCommand) (*int64, time.Time) { return &e.ID, e.At },
		Compare:  func(a, b diagnostics.LoggedCommand) int { return cmp.Compare(a.ID, b.ID) }}
}

// onCommandLog returns a handler that calls f with the log that the last argument names.
func (env *Env) onCommandLog(f logHandler) run {
	return func(s Session, args [][]byte) resp.Value {
		if log := env.Log(args[len(args)-1]); log.Entries != nil {
			return f(s, log, args)
		}
		return resp.Error("ERR type should be one of the following: slow, large-request, large-reply")
	}
}

// logEntries returns the newest entries of a log. args[2] says how many, if it is there.
func logEntries(s Session, log commandLog, args [][]byte) resp.Value {
	count := slowlogGetDefault
	if len(args) > 2 {
		n, ok := keyspace.ParseInt(args[2])
		if !ok || n < -1 || n > math.MaxInt {
			return resp.Error("ERR count should be greater than or equal to -1")
		}
		if count = int(n); n == -1 {
			count = math.MaxInt
		}
	}
	return log.Newest(s, count, entriesReply)
}

func entriesReply(entries []diagnostics.LoggedCommand) resp.Value {
	var list []resp.Value
	for _, e := range entries {
		words := make([]resp.Value, len(e.Args))
		for i, a := range e.Args {
			words[i] = resp.Bulk(a)
		}
		list = append(list, resp.Array(resp.Int(e.ID), resp.Int(e.At.Unix()), resp.Int(e.MicrosOrBytes), resp.Array(words...),
			resp.BulkString(e.ClientAddr), resp.BulkString(e.ClientName)))
	}
	return resp.Array(list...)
}

func logLength(s Session, log commandLog, _ [][]byte) resp.Value {
	return log.Newest(s, math.MaxInt, func(entries []diagnostics.LoggedCommand) resp.Value { return resp.Int(int64(len(entries))) })
}

func logReset(s Session, log commandLog, _ [][]byte) resp.Value { return log.Reset(s) }
