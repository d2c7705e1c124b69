package admin

import (
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// miscCommands returns the commands that belong to no other file.
func (nd *Node) miscCommands() []sessionCommand {
	lolwut := declare.Node("LOLWUT", "[VERSION version]", "Displays the version.", "5.0.0", command.AtLeast(1),
		command.Fast|command.ReadFlag, 0, nd.lolwut)
	return []sessionCommand{
		declare.WithTip("nondeterministic_output", declare.Node("TIME", "", "Reads this node's clock, as Unix seconds and microseconds.",
			"2.6.0", command.Exactly(1),
			declare.Anytime|command.Fast|command.Inert, 0, nd.serverTime)),
		lolwut,
	}
}

// serverTime is TIME. It returns log time, by which keys expire, as this node estimates it: in
// seconds and microseconds.
func (nd *Node) serverTime(_ *clients.Session, _ [][]byte) resp.Value {
	micros := nd.Clock.Nanos() / int64(time.Microsecond)
	return resp.Array(
		resp.BulkString(strconv.FormatInt(micros/1e6, 10)),
		resp.BulkString(strconv.FormatInt(micros%1e6, 10)),
	)
}

func (nd *Node) lolwut(_ *clients.Session, args [][]byte) resp.Value {
	if len(args) >= 3 && argv.Is(args[1], "VERSION") {
		if _, ok := keyspace.ParseInt(args[2]); !ok {
			return argv.ErrNotInteger
		}
	}
	return resp.Verbatim("Redoubt ver. " + nd.Version + ", Redis ver. " + nd.Conf.String("announce-redis-version") + "\n")
}

var errNoModules = resp.Error("ERR there are no modules: a module's code would have to do the same on every node. Scripts and functions " +
	"(EVAL, FUNCTION LOAD) run on all of them")

// moduleCommands returns the MODULE commands, which list the built-in modules and load no others.
func moduleCommands() []sessionCommand {
	refused := func(name, syntax, summary, since string, arity command.Arity) sessionCommand {
		c := declare.Node(name, syntax, summary, since, arity, declare.Operator|command.NoAsyncLoading|command.Protected, 0, func(
			*clients.Session, [][]byte,
		) resp.Value {
			return errNoModules
		})
		c.RedisDifference = "Refused: modules cannot be loaded or unloaded."
		return c
	}
	list := declare.Node("LIST", "", "Names the modules of Redis whose commands are built in.", "4.0.0", command.Exactly(2),
		declare.Operator, 0, func(
			*clients.Session, [][]byte,
		) resp.Value {
			return command.ModuleList()
		})
	return []sessionCommand{declare.Node("MODULE", "", "Groups the subcommands for modules.", "4.0.0", command.AtLeast(2), 0, 0, nil,
		declare.Help[*clients.Session]("5.0.0", 0),
		declare.WithTip("nondeterministic_output_order", declare.WithComplexity("O(1)", list)),
		refused("LOAD", "path [arg [arg ...]]", "Refused: modules cannot be loaded.", "4.0.0", command.AtLeast(3)),
		refused("LOADEX", "path [CONFIG name value [CONFIG name value ...]] [ARGS arg [arg ...]]",
			"Refused: modules cannot be loaded.", "7.0.0", command.AtLeast(3)),
		refused("UNLOAD", "name", "Refused: the modules are built in.", "4.0.0", command.Exactly(3)),
	)}
}
