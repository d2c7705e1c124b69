package diagnose

import (
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// slowlogGetDefault is how many entries SLOWLOG GET shows without a count.
const slowlogGetDefault = 10

// Slowlog declares SLOWLOG.
func (env *Env) Slowlog() []sessionCommand {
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
				flags, 0, env.slowlogGet)))),
		declare.Help[Session]("6.2.0", 0),
		declare.WithTip(varies, everyNode("response_policy:agg_sum",
			declare.Node("LEN", "", "Counts the recorded commands.", "2.2.12", command.Exactly(2), flags, 0, env.slowlogLen))),
		everyNode("response_policy:all_succeeded", declare.WithComplexity("O(N) for N recorded commands.",
			declare.Node("RESET", "", "Forgets the recorded commands.", "2.2.12", command.Exactly(2), flags, 0, env.slowlogReset))),
	)}
}

func (env *Env) slowlogGet(s Session, args [][]byte) resp.Value {
	if len(args) > 3 {
		return argv.WrongSubcommand("SLOWLOG", args[1])
	}
	return logEntries(s, env.Log([]byte(slowKind)), args)
}

func (env *Env) slowlogLen(s Session, args [][]byte) resp.Value {
	return logLength(s, env.Log([]byte(slowKind)), args)
}

func (env *Env) slowlogReset(s Session, args [][]byte) resp.Value {
	return logReset(s, env.Log([]byte(slowKind)), args)
}
