package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/resp"
)

var (
	noAuth       = resp.Error("NOAUTH Authentication required.")
	errKeyDenied = resp.Error("NOPERM this user has no permissions to access one of the keys used as arguments")
)

// usesAtOnce is the number of keys and channels of a command that are checked without an allocation.
const usesAtOnce = 8

// forbids returns an error reply if the session's user may not run a command, and None otherwise. It is not called for users that may do everything.
func (s *Session) forbids(rights *acl.Rights, e *entry, args [][]byte) resp.Value {
	if e.Flags&command.NoAuth != 0 {
		return resp.None
	}
	if !s.authenticated {
		if !s.svc.users.Open() {
			return noAuth
		}
		s.logOut() // the default user needs no password any more
		if rights = s.rights(); rights == nil {
			return resp.None
		}
	}
	v, object := s.judge(rights, e, args)
	if v.Missing == acl.EveryKeyPermission && s.multi != nil && !runsInMulti(e) {
		return resp.None // as in Redis, the error comes when the command runs
	}
	switch v.Missing {
	case acl.Nothing:
		return resp.None
	case acl.EveryKeyPermission:
		return resp.Error(string(command.SortDenied(args, v.At)))
	}
	s.noteDenial(v.Missing, object)
	switch v.Missing {
	case acl.KeyPermission:
		return errKeyDenied
	case acl.ChannelPermission:
		return resp.Error("NOPERM this user has no permissions to access one of the channels used as arguments")
	}
	return resp.Error("NOPERM this user has no permissions to run the '" + object + "' command")
}

// judge checks whether rights allow a command. It also checks the command that AT runs, and the keys of a lease that the command uses. object is the
// command, key or channel that is not allowed.
func (s *Session) judge(rights *acl.Rights, e *entry, args [][]byte) (v acl.Verdict, object string) {
	var room [usesAtOnce]acl.Use
	uses := e.Uses(room[:0], args)
	if e.Group == "redoubt" {
		args, uses = s.withLeased(e, args, uses)
	}
	v = rights.Judge(e.id, args, uses)
	switch {
	case v.Missing == acl.Nothing && e.name == "at" && len(args) > 2:
		if inner, _ := s.svc.lookup(s.svc.commandOf(args[2]), args[2:]); inner != nil && inner.name != "at" {
			return s.judge(rights, inner.form(args[2:]), args[2:])
		}
	case v.Missing == acl.CommandPermission:
		return v, e.name
	case v.Missing != acl.Nothing:
		object = string(args[v.At])
	}
	return v, object
}

// withLeased adds the keys that are attached to a lease, if a command deletes or lists them.
func (s *Session) withLeased(e *entry, args [][]byte, uses []acl.Use) ([][]byte, []acl.Use) {
	need := acl.Access(0)
	switch {
	case e.name == "lease|revoke" && len(args) == 3:
		need = acl.WriteKey
	case e.name == "lease|ttl" && len(args) == 4:
	default:
		return args, uses
	}
	id, ok := argv.Uint(args[2])
	if open := s.svc.machine.RLock(); open && ok {
		view := s.svc.machine.View(s.db, s.svc.clock.Estimate(), false)
		args = args[:len(args):len(args)]
		for _, k := range view.LeaseKeys(id) {
			uses = append(uses, acl.Use{At: len(args), For: need})
			args = append(args, append([]byte(nil), k.Key...))
		}
	}
	s.svc.machine.RUnlock()
	return args, uses
}

// stillAllowed checks the permissions for a queued command again when EXEC runs it. It returns None if the command is still allowed.
func (s *Session) stillAllowed(q queued) resp.Value {
	rights := s.rights()
	if rights == nil || q.entry.Flags&command.NoAuth != 0 {
		return resp.None
	}
	v, object := s.judge(rights, q.entry, q.args)
	if v.Missing == acl.EveryKeyPermission {
		return resp.Error(string(command.SortDenied(q.args, v.At)))
	}
	reason := map[acl.Missing]string{
		acl.CommandPermission: "no permission to execute the command or subcommand",
		acl.KeyPermission:     "no permission to touch the specified keys",
		acl.ChannelPermission: "no permission to access one of the channels used as arguments",
	}[v.Missing]
	if reason == "" {
		return resp.None
	}
	s.noteDenial(v.Missing, object)
	return resp.Error("NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is no longer allowed for the following reason: " + reason)
}

// mayReadAll reports whether the session's user may run a command and read every key that matches a pattern. True is certain. False may be wrong for
// complex patterns: see acl.Rights.ReadsAll.
func (s *Session) mayReadAll(e *entry, args [][]byte, pattern []byte) bool {
	rights := s.rights()
	return rights == nil || rights.ReadsAll(e.id, args, pattern)
}

// asUser returns the arguments of a command as they are proposed. If the command runs a script and its user has limited rights, they begin with the
// user's name, since every replica checks the commands that the script calls.
func (s *Session) asUser(e *entry, args [][]byte) [][]byte {
	if s.rights() == nil || e.ACL&acl.Scripting == 0 || e.Keys.None() {
		return args
	}
	return append([][]byte{[]byte(command.RunAs), []byte(s.user().Name)}, args...)
}

// missingWord returns the reason that ACL LOG gives for a missing permission.
func missingWord(m acl.Missing) string {
	switch m {
	case acl.KeyPermission:
		return "key"
	case acl.ChannelPermission:
		return "channel"
	}
	return "command"
}

// noteDenial records for ACL LOG that a command of this session was refused.
func (s *Session) noteDenial(m acl.Missing, object string) {
	context := "toplevel"
	if s.multi != nil || s.exec != nil {
		context = "multi"
	}
	s.noteRefusal(missingWord(m), context, object, s.user().Name)
}

func (s *Session) noteRefusal(reason, context, object, user string) {
	s.svc.aclLog.Note(diagnostics.Refusal{Reason: reason, Context: context, Object: argv.Clip([]byte(object), diagnostics.ArgumentMax), User: user,
		At: time.Now(), Client: string((*Session)(nil).appendInfo(nil, s, nil))}, int(s.svc.conf.Int("acllog-max-len")))
}

// noteDenials records for ACL LOG which commands a script of this session was refused.
func (s *Session) noteDenials(by *command.Caller) {
	for _, d := range by.Denials {
		s.noteRefusal(missingWord(d.Missing), "lua", d.Object, loaded(s.info.user.Load(), acl.Default))
	}
	by.Denials = nil
}
