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
	const all = "O(N) where N is the total number of Redis commands"
	const some = "O(N) where N is the number of commands to look up"
	const args = "O(N) where N is the number of arguments to the command"
	return []sessionCommand{declare.WithTip(unordered, declare.WithComplexity(all,
		declare.Node("COMMAND", "", "Returns detailed information about all commands.", "2.8.13", command.AtLeast(1), declare.Anytime,
			acl.Connection, commandAll,
			one("O(1)", "COUNT", "", "Returns a count of commands.", "2.8.13", command.Exactly(2), commandCount),
			declare.WithTip(unordered, one(some, "DOCS", "[command-name [command-name ...]]",
				"Returns documentary information about one, multiple or all commands.", "7.0.0", command.AtLeast(2), commandDocs)),
			one(args, "GETKEYS", "command [arg [arg ...]]", "Extracts the key names from an arbitrary command.", "2.8.13",
				command.AtLeast(4), commandGetKeys),
			one(args, "GETKEYSANDFLAGS", "command [arg [arg ...]]", "Extracts the key names and access flags for an arbitrary command.",
				"7.0.0", command.AtLeast(4), commandGetKeysAndFlags),
			declare.Help[*Session]("5.0.0", "COMMAND", acl.Connection,
				"(no subcommand)",
				"    Return details about all Redis commands.",
				"COUNT",
				"    Return the total number of commands in this Redis server.",
				"LIST",
				"    Return a list of all commands in this Redis server.",
				"INFO [<command-name> ...]",
				"    Return details about multiple Redis commands.",
				"    If no command names are given, documentation details for all",
				"    commands are returned.",
				"DOCS [<command-name> ...]",
				"    Return documentation details about multiple Redis commands.",
				"    If no command names are given, documentation details for all",
				"    commands are returned.",
				"GETKEYS <full-command>",
				"    Return the keys from a full Redis command.",
				"GETKEYSANDFLAGS <full-command>",
				"    Return the keys and the access flags from a full Redis command."),
			declare.WithTip(unordered, one(some, "INFO", "[command-name [command-name ...]]",
				"Returns information about one, multiple or all commands.", "2.8.13", command.AtLeast(2), commandInfo)),
			declare.WithTip(unordered, one(all, "LIST", "[FILTERBY <MODULE module-name | ACLCAT category | PATTERN pattern>]",
				"Returns a list of command names.", "7.0.0", command.AtLeast(2), commandList)),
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
