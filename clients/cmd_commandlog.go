package clients

import (
	"math"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// commandLogCommands declares COMMANDLOG of Valkey. It shows the slow log, and two more logs of the
// same form.
func commandLogCommands() []sessionCommand {
	const kinds = "<SLOW | LARGE-REQUEST | LARGE-REPLY>"
	one := func(name, syntax, summary string, args int, f func(
		*diagnostics.CommandLog, [][]byte,
	) resp.Value, tips ...string) sessionCommand {
		c := declare.Node(name, syntax, summary, "8.1.0", command.Exactly(args), command.Admin|declare.Anytime, 0, onCommandLog(f))
		c.Tips = append([]string{"request_policy:all_nodes"}, tips...)
		return c
	}
	container := declare.Node("COMMANDLOG", "", "Groups the subcommands for the logs of slow commands, large requests and large replies.",
		"8.1.0",
		command.AtLeast(2), 0, 0, nil,
		one("GET", "count "+kinds, "Returns the newest entries of a log.", 4, logEntries, "nondeterministic_output"),
		one("LEN", kinds, "Counts a log's entries.", 3, logLength, "response_policy:agg_sum", "nondeterministic_output"),
		one("RESET", kinds, "Empties a log.", 3, logReset, "response_policy:all_succeeded"),
		declare.Help[*Session]("8.1.0", 0),
	)
	return []sessionCommand{declare.Added(keyspace.SemanticsOfWork, container)}
}

// onCommandLog returns a handler that calls f with the log that the last argument names.
func onCommandLog(f func(*diagnostics.CommandLog, [][]byte) resp.Value) run {
	return func(s *Session, args [][]byte) resp.Value {
		switch kind := args[len(args)-1]; {
		case argv.Is(kind, "SLOW"):
			return f(&s.svc.stats.SlowLog, args)
		case argv.Is(kind, "LARGE-REQUEST"):
			return f(&s.svc.largeRequestLog, args)
		case argv.Is(kind, "LARGE-REPLY"):
			return f(&s.svc.largeReplyLog, args)
		}
		return resp.Error("ERR type should be one of the following: slow, large-request, large-reply")
	}
}

// logEntries returns the newest entries of a log. args[2] says how many, if it is there.
func logEntries(log *diagnostics.CommandLog, args [][]byte) resp.Value {
	count := slowlogGetDefault
	if len(args) > 2 {
		n, err := parseInRange(args[2], -1, math.MaxInt, "ERR count should be greater than or equal to -1")
		if err != nil {
			return command.ErrorReply(err)
		}
		if count = int(n); n == -1 {
			count = log.Len()
		}
	}
	var list []resp.Value
	for _, e := range log.Newest(count) {
		words := make([]resp.Value, len(e.Args))
		for i, a := range e.Args {
			words[i] = resp.Bulk(a)
		}
		list = append(list, resp.Array(resp.Int(e.ID), resp.Int(e.At.Unix()), resp.Int(e.MicrosOrBytes), resp.Array(words...),
			resp.BulkString(e.ClientAddr), resp.BulkString(e.ClientName)))
	}
	return resp.Array(list...)
}

func logLength(log *diagnostics.CommandLog, _ [][]byte) resp.Value { return resp.Int(int64(log.Len())) }

func logReset(log *diagnostics.CommandLog, _ [][]byte) resp.Value {
	log.Reset()
	return resp.OK()
}

// wantsSample reports whether a size has to be passed to noteSize, or a duration to noteTime.
func (svc *Service) wantsSample(log *diagnostics.CommandLog, n int) bool {
	return log.Wants(int64(n)) || svc.hotKeys.isCollecting()
}

// noteSize records the size of a request or a reply, for its command log and for HOTKEYS. e is nil
// if the bytes belong to no command.
func (s *Session) noteSize(log *diagnostics.CommandLog, e *commandEntry, args [][]byte, size int) {
	if e == nil {
		return
	}
	if log.Wants(int64(size)) {
		s.noteCommand(log, e, args, int64(size))
	}
	s.svc.hotKeys.add(diagnostics.Net, int64(size), e, args)
}

// noteTime records the duration of a command, for the slow log and for HOTKEYS.
func (s *Session) noteTime(e *commandEntry, args [][]byte, nanos int64) {
	if log := &s.svc.stats.SlowLog; log.Wants(nanos) {
		s.noteCommand(log, e, args, nanos/int64(time.Microsecond))
	}
	s.svc.hotKeys.add(diagnostics.Time, nanos, e, args)
}

// replyCounted is reply, and also records the reply's size. A reply that has to wait for earlier
// ones is not counted.
func (s *Session) replyCounted(e *commandEntry, args [][]byte, v resp.Value) {
	before := s.replies.bufferedBytes()
	s.reply(v)
	if size := s.replies.bufferedBytes() - before; size > 0 && s.svc.wantsSample(&s.svc.largeReplyLog, size) {
		s.noteSize(&s.svc.largeReplyLog, e, args, size)
	}
}
