package clients

import (
	"cmp"
	"crypto/subtle"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// A joining node has no users but an open default user, although its group may ask for a login.
// Commands that are allowed while loading, such as CONFIG GET, would be open to anybody. So until
// its startup ends, such a node serves no client that has not logged in. A single node serves none
// at all until it has its last users. startup_wait.go says what happens to their commands.

// awaitUsers is called for each command. If the command may not go on, it has been answered, or
// reason says why it waits. SSUBSCRIBE waits too, since its slot may be another shard's.
func awaitUsers(s *Session, e *commandEntry, args [][]byte) (reason waits.Reason, mayRun bool) {
	svc := s.svc
	isStarting := svc.node.State.IsStarting()
	switch {
	case !isStarting && s.login.isRefused && !needsNoUser(e, args):
		s.closeAfterReplies()
		return waits.None, false
	case isStarting && (loginMayWorkLater(s, e, args) || e.FullName == "ssubscribe") && mayWaitForStartup(s):
		return s.loop.startup.wait(s), false
	case isStarting && lacksUser(s, e, args):
		return s.loop.startup.waitOrRefuse(s, e, args, svc.node.LoadingReply()), false
	case e.Flags&command.Loading != 0 && (actsAsDefault(s, e, args) || svc.users.HasPendingEdit() && !needsNoUser(e, args)) && isRevoked(s):
		s.reject(e, noAuth) // the password has just arrived, and the review has yet to run
		return waits.None, false
	}
	return waits.None, true
}

// loginMayWorkLater reports whether a command is a login that a starting node cannot accept yet.
// That of a node never waits.
func loginMayWorkLater(s *Session, e *commandEntry, args [][]byte) bool {
	if e.FullName != "auth" && e.FullName != "hello" || s.transaction.queued != nil || isInternalLogin(args) {
		return false
	}
	login, users := loginOf(args), s.svc.users
	if len(login) == 0 || len(login) > 2 {
		return false
	}
	name, password, own := acl.Default, login[len(login)-1], s.svc.conf.View().JoinLogin()
	if len(login) == 2 {
		name = string(login[0])
	}
	isOwn := own.Password != "" && name == cmp.Or(own.User, acl.Default) && subtle.ConstantTimeCompare(password, []byte(own.Password)) == 1
	if isOwn && e.FullName == "auth" && !s.svc.node.HasOutdatedUsers() {
		return false
	}
	return isLoginRefused(users, args) || users.MayRevoke(login) || name == acl.Default && isUnprovenLogin(s, users.Default(), password)
}

// lacksUser reports whether a starting node does not know yet with which rights to run a command.
func lacksUser(s *Session, e *commandEntry, args [][]byte) bool {
	svc := s.svc
	switch {
	case actsAsDefault(s, e, args) && svc.users.NeedsNoPassword():
		return true
	case s.login.isRefused && !isIndependentOfUser(e, args) && e.FullName != "raft|hello":
		return true
	case e.FullName == "auth" || s.isConsole || isStartupStalled(svc):
		return false
	case svc.node.HasOutdatedUsers():
		return true
	}
	isReplaying := svc.node.IsReplayingOwnLog != nil && svc.node.IsReplayingOwnLog()
	return isReplaying && waitsForStartup(e) && !s.isInternal && !s.isFromNode()
}

// distrustsOpenDefault reports whether it counts for nothing if the default user has no password.
func distrustsOpenDefault(svc *Service) bool {
	return svc.node.State.IsStarting() && svc.users.GroupMayNeedLogin()
}

// actsAsDefault reports whether a client has not logged in, and checkACL might take it for the open
// default user by mistake.
func actsAsDefault(s *Session, e *commandEntry, args [][]byte) bool {
	switch svc := s.svc; {
	case s.login.kind == explicitLogin || !svc.users.GroupMayNeedLogin():
	case s.login.kind == implicitLogin && !isUnconfirmed(s): // no login is confirmed before startup ends
	case isIndependentOfUser(e, args):
	case e.FullName == "raft|hello" && svc.conf.View().JoinLogin().Password == "": // such nodes form a group without a login
	default:
		return true
	}
	return false
}

func isIndependentOfUser(e *commandEntry, args [][]byte) bool {
	return needsNoUser(e, args) || e.Flags&(command.SetsContext|command.EndsTransaction) != 0
}

// introduceJoiner answers RAFT HELLO of a client that cannot log in, while this node joins.
// Otherwise it returns None. The node may have the address of a member that has lost its disk. The
// group replaces that member, or resumes without it, only if it gets an answer from there, and no
// login of the group works yet.
func introduceJoiner(s *Session, e *commandEntry, args [][]byte) resp.Value {
	svc := s.svc
	if !svc.node.State.IsStarting() || e.FullName != "raft|hello" || s.transaction.queued != nil {
		return resp.None
	}
	if s.login.kind == explicitLogin || !svc.users.GroupMayNeedLogin() && svc.users.NeedsNoPassword() {
		return resp.None
	}
	return svc.node.JoinerHello(args[2:])
}

// isUnprovenLogin reports whether u admits a password only because it is the open default user.
func isUnprovenLogin(s *Session, u *acl.User, password []byte) bool {
	svc := s.svc
	if u.Name != acl.Default || !u.NoPass || !distrustsOpenDefault(svc) {
		return false
	}
	own := svc.conf.View().JoinLogin().Password
	return own == "" || subtle.ConstantTimeCompare(password, []byte(own)) != 1 || lacksMemberCertificate(s)
}

// needsNoUser reports whether a command only logs in or out. HELLO without a login describes the
// node.
func needsNoUser(e *commandEntry, args [][]byte) bool {
	if e.FullName == "hello" {
		return helloLogin(args) != nil
	}
	return e.Flags&command.NoAuth != 0
}
