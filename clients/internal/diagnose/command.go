package diagnose

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
	"slices"
	"sync"
)

// Command declares COMMAND. Its replies are derived from the table of commands: see
// command.InfoAll.
func (env *Env) Command() []sessionCommand {
	const unordered = "nondeterministic_output_order"
	one := func(complexity, name, syntax, summary, since string, arity command.Arity, f run) sessionCommand {
		return declare.WithComplexity(complexity, declare.Node(name, syntax, summary, since, arity, declare.Anytime, acl.Connection, f))
	}
	const all = "O(N) for a table of N commands."
	const some = "O(M) for M described commands."
	const args = "O(A) for A arguments."
	return []sessionCommand{declare.WithTip(unordered, declare.WithComplexity(all,
		declare.Node("COMMAND", "", "Describes every command, as COMMAND INFO does.", "2.8.13", command.AtLeast(1), declare.Anytime,
			acl.Connection, env.commandAll,
			one("O(1)", "COUNT", "", "Tells how many commands this node knows.", "2.8.13", command.Exactly(2), env.commandCount),
			declare.WithTip(unordered, one(some, "DOCS", "[command-name [command-name ...]]",
				"Shows the summary, complexity and arguments of the named commands, or of all.", "7.0.0", command.AtLeast(2),
				env.commandDocs)),
			one(args, "GETKEYS", "command [arg [arg ...]]", "Tells which arguments of a command line are keys.", "2.8.13",
				command.AtLeast(4), env.commandGetKeys),
			one(args, "GETKEYSANDFLAGS", "command [arg [arg ...]]",
				"Tells which arguments of a command line are keys, and how each is used.",
				"7.0.0", command.AtLeast(4), env.commandGetKeysAndFlags),
			declare.Help[Session]("5.0.0", acl.Connection),
			declare.WithTip(unordered, one(some, "INFO", "[command-name [command-name ...]]",
				"Shows the arity, flags, key positions and categories of the named commands, or of all.", "2.8.13", command.AtLeast(2),
				env.commandInfo)),
			declare.WithTip(unordered, one(all, "LIST", "[FILTERBY <MODULE module-name | ACLCAT category | PATTERN pattern>]",
				"Names the commands and subcommands, all or those that pass a filter.", "7.0.0", command.AtLeast(2), env.commandList)),
		)))}
}

func (env *Env) commandAll(s Session, args [][]byte) resp.Value {
	if len(args) > 1 {
		return argv.UnknownSubcommand("command", args[1])
	}
	return env.infoOfAll.get(s.Proto(), env.Table(), command.InfoAll)
}

func (env *Env) commandCount(_ Session, _ [][]byte) resp.Value { return command.Count(env.Table()) }

func (env *Env) commandInfo(s Session, args [][]byte) resp.Value {
	if len(args) == 2 {
		return env.infoOfAll.get(s.Proto(), env.Table(), command.InfoAll)
	}
	return command.InfoOf(env.Table(), args[2:])
}

func (env *Env) commandDocs(s Session, args [][]byte) resp.Value {
	if len(args) == 2 {
		return env.docsOfAll.get(s.Proto(), env.Table(), command.DocsAll)
	}
	return command.DocsOf(env.Table(), args[2:])
}

func (env *Env) commandList(_ Session, args [][]byte) resp.Value {
	return command.ListAll(env.Table(), args[2:])
}

func (env *Env) commandGetKeys(_ Session, args [][]byte) resp.Value {
	return command.GetKeys(env.Table(), args[2:])
}

func (env *Env) commandGetKeysAndFlags(_ Session, args [][]byte) resp.Value {
	return command.GetKeysAndFlags(env.Table(), args[2:])
}

// tableReply is a reply that depends only on the table, which never changes. Many clients ask for
// it on each new connection.
type tableReply struct {
	mu      sync.Mutex
	encoded map[resp.Protocol][]byte
}

func (r *tableReply) get(proto resp.Protocol, table *command.Table, build func(*command.Table) resp.Value) resp.Value {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.encoded == nil {
		r.encoded = map[resp.Protocol][]byte{}
	}
	if r.encoded[proto] == nil {
		r.encoded[proto] = slices.Clip(build(table).Encode(proto))
	}
	return resp.Raw(r.encoded[proto])
}
