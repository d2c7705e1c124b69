package differential

import (
	"slices"
	"strings"
)

// command is a line of a table.
type command struct {
	line         string     // name and arguments in the notation of grammar_test.go
	comparison   comparison // how replies are compared; 0 means that they must be equal
	weight       int        // relative frequency within its family; 0 means 4
	neverMutated bool
	notInMulti   bool // for commands that affect the connection
	// notWhenWatched names a row of known_test.go. If it is set, the command is not sent between
	// WATCH and EXEC, because Redis may see a change where this server sees none.
	notWhenWatched string

	name   string // "OBJECT ENCODING", from line
	syntax node
}

// family is a table of commands that share data.
type family struct {
	name     string
	commands []command
}

// families are all tables. Transactions are made of the commands of the others.
func families() []family {
	all := []family{
		{"strings", stringCommands}, {"bitmaps", bitmapCommands}, {"generic", genericCommands}, {"expire", expireCommands},
		{"hashes", hashCommands}, {"lists", listCommands}, {"sets", setCommands}, {"zsets", zsetCommands}, {"sort", sortCommands},
		{"geo", geoCommands}, {"hll", hllCommands}, {"streams", streamCommands}, {"transactions", transactionCommands},
		{"session", sessionCommands}, {"pubsub", pubsubCommands}, {familyScripts, scriptCommands},
		{familyNewer, newerCommands}, {familyNewerStreams, newerStreamCommands}, {familyValkey, valkeyCommands},
	}
	for i := range all {
		table := make([]command, len(all[i].commands))
		for j, c := range all[i].commands {
			words := strings.Fields(c.line)
			c.name = words[0]
			if container(words[0]) && len(words) > 1 && words[1] != "(" {
				c.name += " " + words[1]
			}
			if c.weight == 0 {
				c.weight = 4
			}
			c.syntax = parse(c.line)
			table[j] = c
		}
		all[i].commands = table
	}
	return all
}

func container(name string) bool {
	return slices.Contains([]string{"OBJECT", "MEMORY", "CLIENT", "CONFIG", "COMMAND", "SLOWLOG", "LATENCY", "PUBSUB", "XINFO", "XGROUP"},
		name)
}
