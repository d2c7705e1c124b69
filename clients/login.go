package clients

import (
	"bytes"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// loginKind is how a session got its user.
type loginKind uint8

const (
	noLogin       loginKind = iota // the client has to authenticate first
	implicitLogin                  // the default user, which needed no password
	explicitLogin                  // the client has authenticated, by a password or a certificate
)

// noPasswordHash stands for the password of an implicit login, which only nopass admits.
const noPasswordHash = "none"

// login is the user of a session. Only the session's loop changes it.
type login struct {
	account atomic.Pointer[accounts.Account] // any goroutine may read it
	kind    loginKind

	hasReadCertificate   bool
	lacksCertificateUser bool // none of certificateNames is an enabled user, and ACL LOG does not say so yet
	isRefused            bool // since the last AUTH that worked, startup has refused a command that Redis would have run

	serial       uint64 // 0 if the login was confirmed at once: see login_confirm.go
	passwordHash string // with serial: that of the password, or noPasswordHash; "" if only a queued login is unconfirmed

	certificateNames []string // the users that the client's certificate offers: see login_certificate.go

	caller            members.Caller // of the last login with the members' key
	hasCalledAsMember bool           // with a command that only a member may run: see member_logins.go
}

func (l *login) set(a *accounts.Account, kind loginKind) {
	l.kind, l.serial, l.passwordHash, l.lacksCertificateUser = kind, 0, "", false
	l.account.Store(a)
}

func (l *login) isAuthenticated() bool { return l.kind != noLogin }

// isRevoked reports whether the session's login is unconfirmed, and would fail now.
func isRevoked(s *Session) bool {
	return unconfirmedHash(s) != "" && !accounts.AdmitsHash(s.user().User(), s.login.passwordHash)
}

// unconfirmedHash returns the hash of the password if the login is unconfirmed, and otherwise "".
func unconfirmedHash(s *Session) string {
	if !isUnconfirmed(s) {
		return ""
	}
	return s.login.passwordHash
}

// isLoginRefused reports whether AUTH or HELLO has a password that this member would not accept.
func isLoginRefused(users *accounts.Users, args [][]byte) bool {
	if argv.Is(args[0], "AUTH") {
		return !users.Admits(args[1:]) || len(args) == 2 && users.Default().NoPass
	}
	login := helloLogin(args)
	return login != nil && !users.Admits(login)
}

// helloLogin returns the user and the password in the arguments of HELLO, or nil.
func helloLogin(args [][]byte) [][]byte {
	for i := 2; i+2 < len(args); i += 2 {
		if argv.Is(args[i], "AUTH") {
			return args[i+1 : i+3]
		}
	}
	return nil
}

// loginOf returns the password in AUTH or HELLO, after the user if there is one. It may be nil.
func loginOf(args [][]byte) [][]byte {
	if argv.Is(args[0], "AUTH") {
		return args[1:]
	}
	return helloLogin(args)
}

// logInWhileLoading runs AUTH or HELLO before the node has applied its log, which may have the
// user or a new password. Clients try again after LOADING, but not after WRONGPASS.
func logInWhileLoading(s *Session, args [][]byte, local run) resp.Value {
	if s.svc.users.MayRevoke(loginOf(args)) {
		s.loop.startup.markRefused(s)
		return members.UsersLoadingReply
	}
	reply := local(s, args)
	if !reply.IsError() {
		return reply
	}
	// Clients tolerate needlessPassword, so it stays unless the group may have a password.
	own := s.svc.conf.View().JoinLogin()
	groupHasPassword := own.Password != "" && own.User == "" || distrustsOpenDefault(s.svc)
	if bytes.Equal(reply.Text(), wrongPassword.Text()) || groupHasPassword && bytes.Equal(reply.Text(), needlessPassword.Text()) {
		s.loop.startup.markRefused(s)
		return members.UsersLoadingReply
	}
	return reply
}
