package clients

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// introspection returns the declarations of COMMAND. Its replies are derived from the table of
// commands: see command.InfoAll.
func introspection() []sessionCommand {
	const unordered = "nondeterministic_output_order"
	one := func(complexity, name, syntax, summary, since string, arity command.Arity, f run) sessionCommand {
		return declare.WithComplexity(complexity, declare.Node(name, syntax, summary, since, arity, declare.Anytime, acl.Connection, f))
	}
	const all = "O(N) for a table of N commands."
	const some = "O(M) for M described commands."
	const args = "O(A) for A arguments."
	return []sessionCommand{declare.WithTip(unordered, declare.WithComplexity(all,
		declare.Node("COMMAND", "", "Describes every command, as COMMAND INFO does.", "2.8.13", command.AtLeast(1), declare.Anytime,
			acl.Connection, commandAll,
			one("O(1)", "COUNT", "", "Tells how many commands this node knows.", "2.8.13", command.Exactly(2), commandCount),
			declare.WithTip(unordered, one(some, "DOCS", "[command-name [command-name ...]]",
				"Shows the summary, complexity and arguments of the named commands, or of all.", "7.0.0", command.AtLeast(2), commandDocs)),
			one(args, "GETKEYS", "command [arg [arg ...]]", "Tells which arguments of a command line are keys.", "2.8.13",
				command.AtLeast(4), commandGetKeys),
			one(args, "GETKEYSANDFLAGS", "command [arg [arg ...]]",
				"Tells which arguments of a command line are keys, and how each is used.",
				"7.0.0", command.AtLeast(4), commandGetKeysAndFlags),
			declare.Help[*Session]("5.0.0", acl.Connection),
			declare.WithTip(unordered, one(some, "INFO", "[command-name [command-name ...]]",
				"Shows the arity, flags, key positions and categories of the named commands, or of all.", "2.8.13", command.AtLeast(2),
				commandInfo)),
			declare.WithTip(unordered, one(all, "LIST", "[FILTERBY <MODULE module-name | ACLCAT category | PATTERN pattern>]",
				"Names the commands and subcommands, all or those that pass a filter.", "7.0.0", command.AtLeast(2), commandList)),
		)))}
}

func commandAll(s *Session, args [][]byte) resp.Value {
	if len(args) > 1 {
		return unknownSubcommand("command", args[1])
	}
	return command.InfoAll(s.svc.renamedCommandTable)
}

func commandCount(s *Session, _ [][]byte) resp.Value { return command.Count(s.svc.renamedCommandTable) }

func commandInfo(s *Session, args [][]byte) resp.Value {
	if len(args) == 2 {
		return command.InfoAll(s.svc.renamedCommandTable)
	}
	return command.InfoOf(s.svc.renamedCommandTable, args[2:])
}

func commandDocs(s *Session, args [][]byte) resp.Value {
	if len(args) == 2 {
		return command.DocsAll(s.svc.renamedCommandTable)
	}
	return command.DocsOf(s.svc.renamedCommandTable, args[2:])
}

func commandList(s *Session, args [][]byte) resp.Value {
	return command.ListAll(s.svc.renamedCommandTable, args[2:])
}

func commandGetKeys(s *Session, args [][]byte) resp.Value {
	return command.GetKeys(s.svc.renamedCommandTable, args[2:])
}

func commandGetKeysAndFlags(s *Session, args [][]byte) resp.Value {
	return command.GetKeysAndFlags(s.svc.renamedCommandTable, args[2:])
}

// publicTable returns the table of commands as clients see it. rename-command removes or renames
// commands for the clients of this node only. The log keeps the original names.
func (svc *Service) publicTable() *command.Table {
	if len(svc.conf.Renames()) == 0 {
		return svc.commandTable
	}
	called := make(map[*command.Spec]string, len(svc.commandsByName))
	for name, e := range svc.commandsByName {
		called[e.Spec] = name
	}
	var specs []command.Spec
	for _, spec := range svc.commandTable.List() {
		if name, ok := called[spec]; ok {
			own := *spec
			own.Name = name
			specs = append(specs, own)
		}
	}
	return command.NewTable(specs)
}
