package clients

import (
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients/accounts"
)

// loginKind is how a session got its user.
type loginKind uint8

const (
	noLogin       loginKind = iota // the client has to authenticate first
	implicitLogin                  // the default user, which needed no password
	explicitLogin                  // the client has authenticated
)

// login is the user of a session. Only set changes it, on the session's loop.
type login struct {
	account       atomic.Pointer[accounts.Account] // any goroutine may read it
	kind          loginKind
	uncheckedHash string // of the password, until it has been checked again; see login_recheck.go
}

func (l *login) set(a *accounts.Account, kind loginKind) {
	l.kind, l.uncheckedHash = kind, ""
	l.account.Store(a)
}

func (l *login) isAuthenticated() bool { return l.kind != noLogin }

// isOutdated reports whether the session must get the user of a new connection, after the users
// have changed.
//
// If the default user no longer needs a password, sessions that have not logged in get the default
// user. During startup, clients may have connected without a password before the node had the
// group's users. If the group requires a password, these sessions have to log in now.
func (l *login) isOutdated(needsPassword, starting bool) bool {
	if needsPassword {
		return starting && l.kind == implicitLogin
	}
	return l.kind == noLogin
}
