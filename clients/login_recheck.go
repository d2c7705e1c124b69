package clients

import (
	"errors"

	"github.com/redoubt-db/redoubt/clients/accounts"
)

// A member that is starting, or has no leader, checks passwords against users that may be out of
// date. It cannot refuse such logins, since operators need them. So it checks them again when it
// has caught up, and closes the connections whose password was revoked meanwhile.

var (
	errLoginRevoked   = errors.New("the password of this connection has been revoked")
	errLoginUnchecked = errors.New("no quorum has confirmed the password of this connection")
)

// mayHaveOldUsers must be asked before the password is checked.
func (svc *Service) mayHaveOldUsers() bool {
	return svc.node.Loading.Load() || !svc.replica.Leader().Known
}

func stillAdmits(a *accounts.Account, passwordHash string) bool {
	u := a.User()
	return u != nil && accounts.AdmitsHash(u, passwordHash)
}

// recheckLogins is called when this node has the group's current users. It returns when the
// connections are closed.
func (svc *Service) recheckLogins() {
	if !svc.hasUncheckedLogins.Swap(false) {
		return
	}
	svc.onLoops(loopStepTimeMax, func(l *loop) {
		for _, s := range l.sessionsByID {
			if hash := s.login.uncheckedHash; hash != "" && !stillAdmits(s.user(), hash) {
				s.close()
			}
			s.login.uncheckedHash = ""
		}
	})
}

// recheckLoginsIfCaughtUp does not block. A failure is retried by the next call.
func (svc *Service) recheckLoginsIfCaughtUp() {
	if svc.hasUncheckedLogins.Load() && !svc.mayHaveOldUsers() {
		svc.replica.ReadIndex(func(err error) {
			if err == nil {
				svc.pool.Run(svc.recheckLogins)
			}
		})
	}
}

// awaitRecheck comes before a change of users, with which a revoked login could make itself a new
// one. It blocks until this node has caught up.
func (svc *Service) awaitRecheck(a *accounts.Account, uncheckedHash string) error {
	if uncheckedHash == "" {
		return nil
	}
	caughtUp := make(chan error, 1)
	svc.replica.ReadIndex(func(err error) { caughtUp <- err })
	switch {
	case <-caughtUp != nil:
		return errLoginUnchecked
	case !stillAdmits(a, uncheckedHash):
		return errLoginRevoked
	}
	return nil
}
