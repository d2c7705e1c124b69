package clients

import (
	"crypto/subtle"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// A joining node has no users but an open default user, although its group may ask for a login.
// Commands that are allowed while loading, such as CONFIG GET, would be open to anybody. So until
// its startup ends, such a node answers LOADING to clients that have not logged in.

// distrustsOpenDefault reports whether it counts for nothing if the default user has no password.
func distrustsOpenDefault(svc *Service) bool {
	return svc.node.State.IsStarting() && svc.users.GroupMayNeedLogin()
}

// refuseWithoutLogin returns the error reply to a client that has not logged in, and that checkACL
// would take for the open default user by mistake. Otherwise it returns None.
func refuseWithoutLogin(s *Session, e *commandEntry, args [][]byte) resp.Value {
	switch svc := s.svc; {
	case s.login.kind == explicitLogin || !svc.users.GroupMayNeedLogin():
	case s.login.kind == implicitLogin && !isUnconfirmed(s): // no login is confirmed before startup ends
	case needsNoUser(e, args) || e.Flags&(command.SetsContext|command.EndsTransaction) != 0:
	case e.FullName == "raft|hello" && svc.conf.View().JoinLogin().Password == "": // such nodes form a group without a login
	case distrustsOpenDefault(svc) && svc.users.NeedsNoPassword():
		return svc.node.LoadingReply()
	case e.Flags&command.Loading != 0 && isRevoked(s): // the password has just arrived, and the review has yet to run
		return noAuth
	}
	return resp.None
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
