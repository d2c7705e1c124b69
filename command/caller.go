package command

import (
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script"
)

// Caller is the user that runs a script or uses a lease, and what that user was refused.
type Caller struct {
	Rights  *acl.Rights // nil: the user may do everything
	Denials []Denial
	Cached  *CachedReads // nil unless the client keeps the reply in a cache
}

// CachedReads says where a script has read, between its writes. First and Last are results of keyspace.Tx.Progress.
type CachedReads struct {
	Any         bool
	First, Last int
}

// note adds a read at the present place of tx. r may be nil.
func (r *CachedReads) note(tx *keyspace.Tx) {
	if r == nil {
		return
	}
	if r.Last = tx.Progress(); !r.Any {
		r.Any, r.First = true, r.Last
	}
}

// noted has the commands of a script whose reads are noted.
type noted struct {
	script.Commands
	n     *Nested
	reads *CachedReads
}

// Call notes the command if it is a read, and runs it.
func (o *noted) Call(argv [][]byte, p resp.Protocol) resp.Value {
	if spec, err := o.n.find(argv); err == nil && spec.ReadsOnly(argv) {
		o.reads.note(o.n.Tx)
	}
	return o.Commands.Call(argv, p)
}

// Denial is a command that was refused while it ran, since its user lacks a permission.
type Denial struct {
	Missing acl.Missing
	Object  string // the command, key or channel
	Script  bool   // a script called it
}

// denialsMax is how many denials of one run are kept.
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
		all = &judged{Nested: n, by: c}
	}
	if c.Cached != nil && n.Tx != nil {
		all = &noted{all, n, c.Cached}
	}
	return all
}

// judged has the commands of a script whose user may not run everything.
type judged struct {
	*Nested
	by     *Caller
	leases map[uint64]bool // whether the script may use them: see refuseLeases
}

// Call runs a command if the user may run it. Mistakes in the command itself are reported first, as in Redis.
func (j *judged) Call(argv [][]byte, p resp.Protocol) resp.Value {
	if builtin, arity := j.builtIn(argv); builtin != "" && arity.Allows(len(argv)) {
		if err := j.refuse(strings.ToLower(builtin), nil, argv); err != nil {
			return ErrorReply(err)
		}
	} else if spec, err := j.find(argv); err == nil && builtin == "" {
		if err := j.refuse(j.nameOf(spec, argv), spec, argv); err != nil {
			return ErrorReply(err)
		}
		if err := j.refuseLeases(spec, argv); err != nil {
			return ErrorReply(err)
		}
	}
	return j.Nested.Call(argv, p)
}

// Allowed answers redis.acl_check_cmd. The number of arguments does not matter.
func (j *judged) Allowed(argv [][]byte) bool {
	name, spec := "", (*Spec)(nil)
	if builtin, _ := j.builtIn(argv); builtin != "" {
		name = strings.ToLower(builtin)
	} else {
		spec = j.Table.Lookup(argv[0])
		if len(spec.Sub) > 0 && len(argv) > 1 {
			spec = spec.Lookup(argv[1])
		}
		name = j.nameOf(spec, argv)
	}
	missing := j.verdict(name, spec, argv).Missing
	return missing == acl.Nothing || missing == acl.EveryKeyPermission
}

// Allowed returns true: judged has its own for users with restrictions.
func (n *Nested) Allowed([][]byte) bool { return true }

func (j *judged) refuse(name string, spec *Spec, argv [][]byte) error {
	v := j.verdict(name, spec, argv)
	object := name
	if v.At > 0 {
		object = string(argv[v.At])
	}
	if v.Missing != acl.Nothing && v.Missing != acl.EveryKeyPermission && len(j.by.Denials) < denialsMax {
		j.by.Denials = append(j.by.Denials, Denial{v.Missing, object, true})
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

func (j *judged) verdict(name string, spec *Spec, argv [][]byte) acl.Verdict {
	id, _ := j.Table.ACL().ID(name)
	var uses []acl.Use
	if spec != nil {
		uses = spec.Uses(nil, argv)
	}
	if j.Tx != nil {
		return j.by.Rights.JudgeIn(j.Tx.Database(), id, argv, uses)
	}
	return j.by.Rights.JudgeIn(j.View.Database(), id, argv, uses)
}

// nameOf returns the full name of a command that a script calls.
func (j *judged) nameOf(spec *Spec, argv [][]byte) string {
	container := j.Table.Lookup(argv[0])
	if spec == container {
		return fullName("", spec)
	}
	return fullName(fullName("", container), spec)
}

// builtInNames returns the commands that scripts have built in, whatever the table.
func builtInNames() []string {
	return []string{"PING", "ECHO", "SELECT", "TIME", "DEBUG", "WAIT", "WAITAOF"}
}
