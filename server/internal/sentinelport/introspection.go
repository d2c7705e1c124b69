package sentinelport

import (
	"maps"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// describeCommands returns this port's commands for COMMAND and HELP. Those that the client port
// also has keep their descriptions.
func describeCommands(clientPort *command.Table) *command.Table {
	describe := func(fullName, word string, arity command.Arity) command.Spec {
		if known, _ := clientPort.LookupFullName([]byte(fullName)); known != nil {
			spec := *known
			spec.Subcommands = nil
			return spec
		}
		return command.Spec{Name: strings.ToUpper(word), Arity: arity, Flags: command.Admin, DocGroup: "sentinel", SinceVersion: "2.8.4",
			Summary: "Answers as Redis Sentinel does."}
	}
	var specs []command.Spec
	for _, fullName := range slices.Sorted(maps.Keys(commands)) {
		name, sub, isSub := strings.Cut(fullName, "|")
		if len(specs) == 0 || !strings.EqualFold(specs[len(specs)-1].Name, name) {
			specs = append(specs, describe(name, name, command.AtLeast(2)))
		}
		if c, parent := commands[fullName], &specs[len(specs)-1]; isSub {
			parent.Subcommands = append(parent.Subcommands, describe(fullName, sub, command.Between(2+c.argsMin, 2+c.argsMax)))
		}
	}
	return command.NewTable(specs)
}

// introspect returns the handler of a subcommand of COMMAND. all answers if there are no arguments,
// unless it is nil.
func introspect(all func(*command.Table) resp.Value, some func(*command.Table, [][]byte) resp.Value) handler {
	return func(s *session, args []string) resp.Value {
		if len(args) == 0 && all != nil {
			return all(s.svc.table)
		}
		var list [][]byte
		for _, arg := range args {
			list = append(list, []byte(arg))
		}
		return some(s.svc.table, list)
	}
}

func (s *session) help([]string) resp.Value {
	name, _, _ := strings.Cut(s.lastCommand, "|")
	spec, _ := s.svc.table.LookupFullName([]byte(name))
	return command.Help(spec)
}
