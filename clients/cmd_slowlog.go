package clients

import (
	"bytes"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/resp"
)

// slowlogGetDefault is how many entries SLOWLOG GET shows without a count.
const slowlogGetDefault = 10

func slowlogCommands() []sessionCommand {
	const flags = command.Admin | declare.Anytime
	everyNode := func(policy string, c sessionCommand) sessionCommand {
		c = declare.WithTip("request_policy:all_nodes", c)
		if policy != "" {
			c = declare.WithTip(policy, c)
		}
		return c
	}
	const varies = "nondeterministic_output"
	return []sessionCommand{declare.Node("SLOWLOG", "", "Groups the subcommands for this node's record of slow commands.", "2.2.12",
		command.AtLeast(2), 0, 0, nil,
		declare.WithTip(varies, everyNode("", declare.WithComplexity("O(M) for M returned entries.",
			declare.Node("GET", "[count]", "Shows the newest slow commands: 10 by default, or all for -1.", "2.2.12", command.AtLeast(2),
				flags, 0, slowlogGet)))),
		declare.Help[*Session]("6.2.0", 0),
		declare.WithTip(varies, everyNode("response_policy:agg_sum",
			declare.Node("LEN", "", "Counts the recorded commands.", "2.2.12", command.Exactly(2), flags, 0, slowlogLen))),
		everyNode("response_policy:all_succeeded", declare.WithComplexity("O(N) for N recorded commands.",
			declare.Node("RESET", "", "Forgets the recorded commands.", "2.2.12", command.Exactly(2), flags, 0, slowlogReset))),
	)}
}

func slowlogGet(s *Session, args [][]byte) resp.Value {
	if len(args) > 3 {
		return argv.WrongSubcommand("SLOWLOG", args[1])
	}
	return logEntries(&s.svc.stats.SlowLog, args)
}

func slowlogLen(s *Session, args [][]byte) resp.Value { return logLength(&s.svc.stats.SlowLog, args) }

func slowlogReset(s *Session, args [][]byte) resp.Value { return logReset(&s.svc.stats.SlowLog, args) }

// noteCommand adds a command to a log, with its secrets hidden. It skips AUTH and HELLO, which
// carry passwords, and EXEC, since the commands of a transaction are noted one by one. If args is
// empty, it notes the command's name alone.
func (s *Session) noteCommand(log *diagnostics.CommandLog, e *commandEntry, args [][]byte, cost int64) {
	s.logCommand(log, e, args, cost, s.largeWrites.droppedArgs(e))
}

// logCommand is noteCommand for any goroutine. omitted is the number of arguments after args.
func (s *Session) logCommand(log *diagnostics.CommandLog, e *commandEntry, args [][]byte, cost int64, omitted int) {
	if e.Flags&command.SkipSlowlog != 0 {
		return
	}
	name, key := e.name, e.firstKey(args)
	if e.IsSession() {
		name, key = "", nil
	}
	if len(args) == 0 {
		args = bytes.Split([]byte(e.name), []byte("|"))
	}
	log.Record(diagnostics.LoggedCommand{
		At: time.Now(), MicrosOrBytes: cost, Args: redact(s.svc.conf, e, args), OmittedArgCount: omitted,
		CommandName: name, DB: s.info.db.Load(), FirstKey: key,
		ClientAddr: s.info.remoteAddr, ClientName: stringOr(s.info.name.Load(), ""),
	})
}

// firstKey returns the first key among args, which may be only the beginning of a command, or nil.
func (e *commandEntry) firstKey(args [][]byte) []byte {
	at := e.Keys.First
	if at == 0 && e.Arity.Allows(len(args)) {
		if positions := e.Keys.Positions(nil, args); len(positions) > 0 {
			at = positions[0]
		}
	}
	if at <= 0 || at >= len(args) {
		return nil
	}
	return args[at]
}

// redacted is shown in place of a secret.
const redacted = "(redacted)"

// redact returns the arguments with secrets replaced: the values of sensitive directives in CONFIG
// SET, the names and passwords in AUTH, HELLO and MIGRATE, and the names and rules in ACL SETUSER,
// GETUSER and DELUSER. If there are none, it returns args itself. It never changes args.
func redact(c *conf.Set, e *commandEntry, args [][]byte) [][]byte {
	var hidden [][]byte
	hide := func(i int) {
		if hidden == nil {
			hidden = append([][]byte(nil), args...)
		}
		hidden[i] = []byte(redacted)
	}
	switch e.name {
	case "config|set":
		for i := 2; i+1 < len(args); i += 2 {
			if d, ok := c.Lookup(string(args[i])); ok && d.Sensitive {
				hide(i + 1)
			}
		}
	case "auth":
		for i := 1; i < len(args); i++ {
			hide(i)
		}
	case "acl|setuser", "acl|getuser", "acl|deluser":
		for i := 2; i < len(args); i++ {
			hide(i)
		}
	case "hello":
		for i := 2; i+2 < len(args); i++ {
			if argv.Is(args[i], "AUTH") {
				hide(i + 1)
				hide(i + 2)
			}
		}
	case "migrate":
		redactMigrate(args, hide)
	}
	if hidden == nil {
		return args
	}
	return hidden
}
