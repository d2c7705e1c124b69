// Package aclcmd answers ACL. Package acl defines what the rules mean, package accounts stores the
// users, and package clients checks their rights.
//
// It starts no goroutine. Handlers run on the session's loop, and changes of users on the pool.
package aclcmd

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/clients/internal/grouplog"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Env is what the commands use of a node.
type Env struct {
	Users        func() *accounts.Users // which can be made only after all declarations
	Denials      func() grouplog.Log[diagnostics.ACLLogEntry]
	Log          *slog.Logger
	AppendDouble func(dst []byte, f float64) []byte
}

// Session is the connection that has sent a command.
type Session interface {
	grouplog.Session
	UserName() string
	// ChangeUsers runs change off the loop. After a success, then returns the reply.
	ChangeUsers(change func() error, then func() resp.Value) resp.Value
	// DryRun checks a command line against a user's rights, and returns the reply to ACL DRYRUN.
	DryRun(a *accounts.Account, args [][]byte) resp.Value
}

type sessionCommand = declare.Command[Session]

// Commands declares ACL and its subcommands.
func (env *Env) Commands() []sessionCommand {
	const flags = declare.Operator | declare.Anytime
	// ACL SAVE creates no login, so it does not wait for the confirmation of its own.
	saves := func(c sessionCommand) sessionCommand {
		c.SemanticsMin = keyspace.SemanticsOfUsers
		return c
	}
	changes := func(c sessionCommand) sessionCommand { return declare.Changing(saves(c)) }
	const each = "O(U) for U users."
	return []sessionCommand{declare.Node("ACL", "", "Groups the subcommands for users and their permissions.", "6.0.0", command.AtLeast(2),
		0, 0, nil,
		declare.Node("CAT", "[category]", "Names the commands of one category, or without an argument all categories.", "6.0.0",
			command.AtLeast(2),
			command.NoScript|declare.Anytime, 0, env.aclCat),
		changes(declare.WithComplexity("O(U) for U named users.",
			declare.Group("DELUSER", "username [username ...]", "Removes users from the whole group, and disconnects their clients.",
				"6.0.0",
				command.AtLeast(3), flags, 0, env.aclDelUser))),
		declare.Group("DRYRUN", "username command [arg [arg ...]]",
			"Checks a command against a user's permissions, but does not run it.", "7.0.0", command.AtLeast(4), flags, 0,
			env.aclDryRun),
		declare.Node("GENPASS", "[bits]", "Returns random bits in hexadecimal, 256 by default, for use as a password.", "6.0.0",
			command.AtLeast(2), command.NoScript|declare.Anytime, 0, aclGenPass),
		declare.WithComplexity("O(R) for a user with R rules.",
			declare.Group("GETUSER", "username", "Describes one user: flags, password hashes, commands, keys, channels and selectors.",
				"6.0.0", command.Exactly(3), flags, 0, env.aclGetUser)),
		declare.Help[Session]("6.0.0", 0),
		declare.WithComplexity(each, declare.Group("LIST", "", "Returns each user as one line of rules.", "6.0.0", command.Exactly(2),
			flags, 0, env.aclList)),
		changes(declare.WithComplexity(each, declare.Node("LOAD", "", "Replaces the group's users by those in this node's aclfile.",
			"6.0.0", command.Exactly(2), flags, 0, env.aclLoad))),
		declare.WithComplexity("O(M) for M returned entries.", declare.Node("LOG", "[count | RESET]",
			"Shows the commands and logins that this node has denied, newest first. RESET forgets them.", "6.0.0", command.AtLeast(2),
			flags, 0, env.aclLogCommand)),
		saves(declare.WithComplexity(each, declare.Node("SAVE", "", "Writes the group's users to this node's aclfile.", "6.0.0",
			command.Exactly(2), flags, 0, env.aclSave))),
		changes(declare.WithComplexity("O(R) for R rules.",
			declare.Group("SETUSER", "username [rule [rule ...]]",
				"Applies rules to a user of the whole group. An unknown user is created first.", "6.0.0",
				command.AtLeast(3), flags, 0, env.aclSetUser))),
		declare.WithComplexity(each, declare.Group("USERS", "", "Returns the name of each user.", "6.0.0", command.Exactly(2), flags, 0,
			env.aclUsers)),
		declare.WithScope(command.ConnectionScope,
			declare.Node("WHOAMI", "", "Tells which user this connection acts as.", "6.0.0", command.Exactly(2),
				command.NoScript|declare.Anytime, 0, aclWhoAmI)),
	)}
}

func bulkArray(list []string) resp.Value {
	values := make([]resp.Value, len(list))
	for i, text := range list {
		values[i] = resp.BulkString(text)
	}
	return resp.Array(values...)
}

func (env *Env) aclCat(_ Session, args [][]byte) resp.Value {
	switch len(args) {
	case 2:
		return bulkArray((^acl.Category(0)).Names())
	case 3:
		category, ok := acl.CategoryNamed(string(args[2]))
		if !ok {
			return resp.Error("ERR Unknown category '" + argv.Clip(args[2], 128) + "'")
		}
		return bulkArray(env.Users().Commands.In(category))
	}
	return argv.WrongSubcommand("ACL", args[1])
}

func aclWhoAmI(s Session, _ [][]byte) resp.Value { return resp.BulkString(s.UserName()) }

func (env *Env) aclUsers(_ Session, _ [][]byte) resp.Value {
	var names []string
	for _, u := range env.Users().All() {
		names = append(names, u.Name)
	}
	return bulkArray(names)
}

func (env *Env) aclList(_ Session, _ [][]byte) resp.Value {
	return bulkArray(userLines(env.Users().All()))
}

// withDefaultFlags returns a user for ACL GETUSER, where Redis 7.4 shows sanitize-payload by
// default. The flag has no effect, and is stored only if it was given.
func withDefaultFlags(u *acl.User) *acl.User {
	shown := *u
	shown.Payload = cmp.Or(u.Payload, "sanitize-payload")
	return &shown
}

func userLines(list []*acl.User) (lines []string) {
	for _, u := range list {
		lines = append(lines, "user "+u.String())
	}
	return lines
}

func (env *Env) aclGetUser(_ Session, args [][]byte) resp.Value {
	a := env.Users().Find(string(args[2]))
	if a == nil {
		return resp.Null()
	}
	u := withDefaultFlags(a.User())
	rules := func(sel *acl.Selector) []resp.Value {
		fields := []resp.Value{
			resp.BulkString("commands"), resp.BulkString(strings.Join(sel.Commands, " ")),
			resp.BulkString("keys"), resp.BulkString(sel.KeyRules()),
			resp.BulkString("channels"), resp.BulkString(sel.ChannelRules()),
		}
		if rule := sel.DatabaseRule(); rule != "" {
			fields = append(fields, resp.BulkString("databases"), resp.BulkString(rule))
		}
		return fields
	}
	selectors := []resp.Value{}
	for i := range u.Selectors[1:] {
		selectors = append(selectors, resp.Map(rules(&u.Selectors[i+1])...))
	}
	pairs := []resp.Value{resp.BulkString("flags"), bulkSet(u.Flags()), resp.BulkString("passwords"), bulkArray(u.Passwords)}
	return resp.Map(append(append(pairs, rules(&u.Selectors[0])...), resp.BulkString("selectors"), resp.Array(selectors...))...)
}

func bulkSet(list []string) resp.Value {
	values := make([]resp.Value, len(list))
	for i, text := range list {
		values[i] = resp.BulkString(text)
	}
	return resp.Set(values...)
}

func (env *Env) aclSetUser(s Session, args [][]byte) resp.Value {
	name := string(args[2])
	if !acl.ValidName(name) {
		return resp.Error("ERR Usernames can't contain spaces or null characters")
	}
	words := make([]string, len(args)-3)
	for i, arg := range args[3:] {
		words[i] = string(arg)
	}
	return env.changeUsers(s, func(now accounts.AppliedUsers) ([]keyspace.User, error) {
		u := now.User(name)
		if u == nil {
			u = now.Rules.NewUser(name)
		}
		now.Rules.KeepRedundant = true
		u, err := now.Rules.Set(u, words)
		if err != nil {
			return nil, err
		}
		return []keyspace.User{accounts.Line(u)}, nil
	}, resp.OK)
}

// changeUsers is ChangeUsers for a command that changes nothing else.
func (env *Env) changeUsers(s Session, build func(accounts.AppliedUsers) ([]keyspace.User, error), then func() resp.Value) resp.Value {
	return s.ChangeUsers(func() error { return env.Users().Change(build) }, then)
}

func (env *Env) aclDelUser(s Session, args [][]byte) resp.Value {
	names := make([]string, len(args)-2)
	for i, arg := range args[2:] {
		names[i] = string(arg)
		if names[i] == acl.Default {
			return resp.Error("ERR The 'default' user cannot be removed")
		}
	}
	var removed int64
	return env.changeUsers(s, func(now accounts.AppliedUsers) (changes []keyspace.User, _ error) {
		found := map[string]bool{}
		for _, name := range names {
			if now.User(name) != nil && !found[name] {
				found[name] = true
				changes = append(changes, keyspace.User{Name: name})
			}
		}
		removed = int64(len(changes))
		return changes, nil
	}, func() resp.Value { return resp.Int(removed) })
}

// Length of the passwords that ACL GENPASS makes, in bits.
const (
	genPassBits    = 256
	genPassBitsMax = 4096
)

func aclGenPass(_ Session, args [][]byte) resp.Value {
	bits := int64(genPassBits)
	if len(args) > 3 {
		return argv.WrongSubcommand("ACL", args[1])
	}
	if len(args) == 3 {
		n, ok := keyspace.ParseInt(args[2])
		if !ok {
			return argv.ErrNotInteger
		}
		if n < 1 || n > genPassBitsMax {
			return resp.Error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
		}
		bits = n
	}
	letters := (bits + 3) / 4
	b := make([]byte, (letters+1)/2)
	rand.Read(b) // never fails
	return resp.BulkString(hex.EncodeToString(b)[:letters])
}

func (env *Env) aclDryRun(s Session, args [][]byte) resp.Value {
	a := env.Users().Find(string(args[2]))
	if a == nil {
		return resp.Error("ERR User '" + argv.Clip(args[2], 128) + "' not found")
	}
	return s.DryRun(a, args[3:])
}

var errNoACLFile = resp.Error("ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL " +
	"SETUSER command and then issue a CONFIG REWRITE " +
	"(assuming you have a Redis configuration file set) in order to store users in the Redis configuration.")

// aclLoad replaces the users of the whole group by those in this node's ACL file.
func (env *Env) aclLoad(s Session, _ [][]byte) resp.Value {
	if env.Users().File() == "" {
		return errNoACLFile
	}
	return s.ChangeUsers(func() error {
		load := env.Users().LoadFile()
		if err := env.Users().Change(load.Build); err != nil {
			return err
		}
		return load.Finish()
	}, resp.OK)
}

// aclSave writes the group's users to this node's ACL file.
func (env *Env) aclSave(s Session, _ [][]byte) resp.Value {
	if env.Users().File() == "" {
		return errNoACLFile
	}
	var writeErr error
	work := func() error {
		save := env.Users().SaveFile()
		err := env.Users().Change(save.Build)
		if err == nil {
			writeErr = save.Finish()
		}
		return err
	}
	return s.ChangeUsers(work, func() resp.Value {
		if writeErr != nil {
			env.Log.Warn("The users were not saved", "err", writeErr)
			return resp.Error("ERR There was an error trying to save the ACLs. Please check the server logs for more information")
		}
		return resp.OK()
	})
}

// aclShowMax is how many entries ACL LOG shows without a count.
const aclShowMax = 10

func (env *Env) aclLogCommand(s Session, args [][]byte) resp.Value {
	count := int64(aclShowMax)
	switch {
	case len(args) > 3:
		return argv.WrongSubcommand("ACL", args[1])
	case len(args) == 3 && argv.Is(args[2], "RESET"):
		return env.Denials().Reset(s)
	case len(args) == 3:
		var err error
		if count, err = strconv.ParseInt(string(args[2]), 10, 64); err != nil {
			return argv.ErrNotInteger
		}
	}
	return env.Denials().Newest(s, int(max(0, min(count, 1<<30))), env.denialsReply)
}

func (env *Env) denialsReply(entries []diagnostics.ACLLogEntry) resp.Value {
	now := time.Now()
	list, text := []resp.Value{}, resp.BulkString
	for _, e := range entries {
		list = append(list, resp.Map(
			text("count"), resp.Int(e.Count), text("reason"), text(e.Reason), text("context"), text(e.Context), text("object"),
			text(e.DeniedName),
			text("username"), text(e.User), text("age-seconds"),
			resp.DoubleText(env.AppendDouble(nil, max(0, now.Sub(e.LastAt)).Truncate(time.Millisecond).Seconds())),
			text("client-info"), text(e.ClientInfo),
			text("entry-id"), resp.Int(e.ID), text("timestamp-created"), resp.Int(e.FirstAt.UnixMilli()),
			text("timestamp-last-updated"), resp.Int(e.LastAt.UnixMilli()),
		))
	}
	return resp.Array(list...)
}
