package diagnose

import (
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/resp/words"
)

// This file prepares the arguments of a command for the logs and for MONITOR.

// FirstKey returns the first key among args, which may be only the beginning of a command, or nil.
func FirstKey(e *command.Spec, args [][]byte) []byte {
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

// Redact returns the arguments with secrets replaced: the values of sensitive directives in CONFIG
// SET, the names and passwords in AUTH, HELLO and MIGRATE, and the names and rules in ACL SETUSER,
// GETUSER and DELUSER. If there are none, it returns args itself. It never changes args.
// name is in lower case, and "config|set" for a subcommand.
func Redact(c *conf.Set, name string, args [][]byte) [][]byte {
	var hidden [][]byte
	hide := func(i int) {
		if hidden == nil {
			hidden = append([][]byte(nil), args...)
		}
		hidden[i] = []byte(redacted)
	}
	switch name {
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

// redactMigrate calls hide with the positions of the user name and the password in MIGRATE's
// arguments.
func redactMigrate(args [][]byte, hide func(i int)) {
	for i := 6; i < len(args) && !argv.Is(args[i], "KEYS"); i++ {
		switch remaining := len(args) - i - 1; {
		case argv.Is(args[i], "AUTH") && remaining >= 1:
			hide(i + 1)
			i++
		case argv.Is(args[i], "AUTH2") && remaining >= 2:
			hide(i + 1)
			hide(i + 2)
			i += 2
		}
	}
}

// MonitorLine returns the line that MONITOR shows for a command.
func MonitorLine(now time.Time, db uint32, from string, args [][]byte) string {
	b := fmt.Appendf(nil, "%d.%06d [%d %s]", now.Unix(), now.Nanosecond()/1000, db, from)
	for _, a := range args {
		b = append(append(b, ' '), words.Quote(string(a))...)
	}
	return string(b)
}
