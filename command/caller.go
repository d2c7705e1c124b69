package command

import (
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script"
)

// Caller is the user who runs a script or uses a lease, together with the permissions that were
// denied.
type Caller struct {
	Rights  *acl.Rights // nil: the user may do everything
	Denials []Denial
	Cached  *CachedReads // nil unless the client caches the reply
}

// CachedReads records the positions of a script's first and last read among its writes. First and
// Last are results of keyspace.Tx.Progress.
type CachedReads struct {
	Any         bool
	First, Last int
}

// record adds a read at the current position of tx. r may be nil.
func (r *CachedReads) record(tx *keyspace.Tx) {
	if r == nil {
		return
	}
	if r.Last = tx.Progress(); !r.Any {
		r.Any, r.First = true, r.Last
	}
}

// trackedCommands wraps the commands of a script to record its reads for client-side caching.
type trackedCommands struct {
	script.Commands
	n     *Nested
	reads *CachedReads
}

// Call records the command if it is a read, and runs it.
func (o *trackedCommands) Call(argv [][]byte, p resp.Protocol) resp.Value {
	if spec, err := o.n.find(argv); err == nil && spec.ReadsOnly(argv) {
		o.reads.record(o.n.Tx)
	}
	return o.Commands.Call(argv, p)
}

// Denial is a command that was refused while it ran, since its user lacks a permission.
type Denial struct {
	Missing acl.Missing
	Object  string // the command, key or channel
	Script  bool   // a script called it
}

// denialsMax is the maximum number of denials recorded for one run.
const denialsMax = 128

// Errors for commands that the user of a script may not run.
const (
	errUserCommand  Error = "ERR The user executing the script can't run this command or subcommand"
	errUserKey      Error = "ERR The user executing the script can't access at least one of the keys mentioned in the command arguments"
	errUserDatabase Error = "ERR The user executing the script can't access this database"
	errUserChannel  Error = "ERR The user executing the script can't publish to the channel mentioned in the command"
)

// commands returns the commands that the script may call.
func (c *Caller) commands(n *Nested) script.Commands {
	var all script.Commands = n
	if c.Rights != nil {
		all = &checkedCommands{Nested: n, caller: c}
	}
	if c.Cached != nil && n.Tx != nil {
		all = &trackedCommands{all, n, c.Cached}
	}
	return all
}

// checkedCommands wraps the commands of a script whose user has restricted permissions.
type checkedCommands struct {
	*Nested
	caller       *Caller
	leaseAllowed map[uint64]bool // caches whether the script may use a lease: see checkLeases
}

// Call runs a command if the user is allowed to. Errors in the command itself are reported first,
// as in Redis.
func (j *checkedCommands) Call(argv [][]byte, p resp.Protocol) resp.Value {
	if builtin, arity := j.builtIn(argv); builtin != "" && arity.Allows(len(argv)) {
		if err := j.checkCommand(strings.ToLower(builtin), nil, argv); err != nil {
			return ErrorReply(err)
		}
	} else if spec, err := j.find(argv); err == nil && builtin == "" {
		if err := j.checkCommand(j.fullNameOf(spec, argv), spec, argv); err != nil {
			return ErrorReply(err)
		}
		if err := j.checkLeases(spec, argv); err != nil {
			return ErrorReply(err)
		}
	}
	return j.Nested.Call(argv, p)
}

// Allowed answers redis.acl_check_cmd. The number of arguments does not matter.
func (j *checkedCommands) Allowed(argv [][]byte) bool {
	name, spec := "", (*Spec)(nil)
	if builtin, _ := j.builtIn(argv); builtin != "" {
		name = strings.ToLower(builtin)
	} else {
		spec = j.Table.Lookup(argv[0])
		if len(spec.Sub) > 0 && len(argv) > 1 {
			spec = spec.Lookup(argv[1])
		}
		name = j.fullNameOf(spec, argv)
	}
	missing := j.decide(name, spec, argv).Missing
	return missing == acl.Nothing || missing == acl.EveryKeyPermission
}

// Allowed always returns true. checkedCommands overrides it for restricted users.
func (n *Nested) Allowed([][]byte) bool { return true }

func (j *checkedCommands) checkCommand(name string, spec *Spec, argv [][]byte) error {
	v := j.decide(name, spec, argv)
	object := name
	if v.At > 0 {
		object = string(argv[v.At])
	}
	if v.Missing != acl.Nothing && v.Missing != acl.EveryKeyPermission && len(j.caller.Denials) < denialsMax {
		j.caller.Denials = append(j.caller.Denials, Denial{v.Missing, object, true})
	}
	switch v.Missing {
	case acl.Nothing:
		return nil
	case acl.KeyPermission:
		return errUserKey
	case acl.DatabasePermission:
		return errUserDatabase
	case acl.ChannelPermission:
		return errUserChannel
	case acl.EveryKeyPermission:
		return SortDenied(argv, v.At)
	}
	return errUserCommand
}

func (j *checkedCommands) decide(name string, spec *Spec, argv [][]byte) acl.Verdict {
	id, _ := j.Table.ACL().ID(name)
	var uses []acl.Use
	if spec != nil {
		uses = spec.Uses(nil, argv)
	}
	if j.Tx != nil {
		return j.caller.Rights.JudgeIn(j.Tx.Database(), id, argv, uses)
	}
	return j.caller.Rights.JudgeIn(j.View.Database(), id, argv, uses)
}

// fullNameOf returns the full name of a command that a script calls.
func (j *checkedCommands) fullNameOf(spec *Spec, argv [][]byte) string {
	container := j.Table.Lookup(argv[0])
	if spec == container {
		return fullName("", spec)
	}
	return fullName(fullName("", container), spec)
}

// builtInNames returns the commands that are built into scripts, independent of the table.
func builtInNames() []string {
	return []string{"PING", "ECHO", "SELECT", "TIME", "DEBUG", "WAIT", "WAITAOF"}
}
