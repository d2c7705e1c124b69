package clients

import (
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
)

// With tls-auth-clients-user, a client starts as the user that its certificate names. That login is
// confirmed like one with a password: see login_confirm.go.
//
// If there is no such enabled user, the client is treated like one without a certificate. But a
// member that is behind may only have missed the user, and the default user often has more rights.
// So such a client's commands wait until the users are known to be current.

// readCertificate is called before the first input is parsed. A session is older than its TLS
// handshake.
func readCertificate(s *Session) {
	s.login.hasReadCertificate = true
	if s.closed || s.info.kind != sockets.TLS {
		return
	}
	s.login.certificateNames = tlsconf.UserNames(s.svc.conf.View(), sockets.TLSStateOf(s.conn))
	if s.login.certificateNames != nil {
		s.logOut()
	}
}

// logInByCertificate follows logOut for a certificate that offers names. isCurrent is an earlier
// result of hasCurrentUsers.
func logInByCertificate(s *Session, isCurrent bool) {
	hash := s.login.passwordHash
	if a := s.svc.users.FirstEnabled(s.login.certificateNames); a != nil {
		s.logIn(a)
		hash = accounts.CertificateHash
	} else {
		s.login.lacksCertificateUser = true
	}
	if !isCurrent {
		s.loop.logins.confirmLater(s, hash)
	}
}

// mayGetCertificateUser reports whether the session's user may be in an entry that this member has
// yet to apply.
func mayGetCertificateUser(s *Session) bool { return s.login.lacksCertificateUser && isUnconfirmed(s) }

// awaitCertificateUser is called for each command while lacksCertificateUser is set. If the command
// may not go on, it has been refused, or reason says why it waits.
func awaitCertificateUser(s *Session, e *commandEntry, args [][]byte) (reason waits.Reason, mayRun bool) {
	isLoading := s.svc.node.State.IsStarting()
	switch {
	case needsNoUser(e, args), e.FullName == "raft|hello": // nodes that form a group have no users to wait for
		return waits.None, true
	case !isUnconfirmed(s):
		s.login.lacksCertificateUser = false
		names := s.login.certificateNames
		s.noteRefusal("tls-cert", "toplevel", "", names[len(names)-1])
		return waits.None, true
	case s.login.isAuthenticated() && !s.svc.replica.Leader().Known && e.Flags&command.Loading != 0 && e.Write == nil &&
		(!isLoading || !waitsForStartup(e) || isStartupStalled(s.svc)):
		return waits.None, true // operators need INFO and the like without a quorum
	case isLoading:
		reason = s.loop.startup.waitOrRefuse(s, e, args, s.svc.node.LoadingReply())
		if reason == waits.None && e.Flags&command.SetsContext != 0 { // the rest of the pipeline must not run without it
			s.closeAfterReplies()
		}
		return reason, false
	}
	return s.loop.logins.hold(s, e, args), false
}
