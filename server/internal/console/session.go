package console

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"net"
	"net/http"
	"sync"
	"time"
)

// Limits of sessions.
const (
	idleMax       = time.Hour
	sessionAgeMax = 12 * time.Hour
	cookieAge     = 30 * 24 * time.Hour // it outlives its session, so that the page can say why that has ended
	loginInterval = time.Second         // between two login attempts from one address
	sessionsMax   = 1000                // beyond this, the least recently used session is removed
	hostsMax      = 1000                // whose last attempt is remembered
)

const defaultUser = "default"

const revokedMessage = "Your session has ended: the user's password has changed, or the user is disabled."

// browserSession is one browser that has logged in, or one address where no password is set.
type browserSession struct {
	requestSemaphore      chan struct{} // holds a value while a request is in progress
	user                  string
	passwordHash          [sha256.Size]byte
	createdAt, lastUsedAt time.Time
	isRevoked             bool // it stays so, even if the old password is set again
}

// browserSessions are identified by a random cookie, or by the client's host if no password is set.
type browserSessions struct {
	mu                    sync.Mutex
	byID                  map[string]*browserSession
	lastFailedLoginByHost map[string]time.Time // the last wrong password, by host
}

// session finds the session of a request. A browser whose session has ended gets none, and whyEnded
// says why: it must not become another user unnoticed.
func (c *Console) session(r *http.Request, certificateUser string) (s *browserSession, whyEnded string) {
	now := time.Now()
	if cookie, err := r.Cookie(cookieName(r)); err == nil {
		s, whyEnded = c.sessions.find(cookie.Value, c.node.PasswordFingerprint, now)
		if s == nil || s.hasPassword() || !c.needsPassword(r) {
			return s, whyEnded
		}
	}
	if certificateUser != "" {
		password := c.node.PasswordFingerprint(certificateUser)
		id := "certificate\x00" + certificateUser + "\x00" + password // no cookie can contain a NUL
		return c.sessions.open(id, certificateUser, password, now), ""
	}
	if c.userWithoutLogin(r, "") == "" {
		return nil, ""
	}
	return c.sessions.open("host "+hostOf(r.RemoteAddr), defaultUser, "", now), ""
}

// userWithoutLogin returns the user of a browser that has not logged in: that of its certificate,
// or else the default user, if that needs no password, or else "".
func (c *Console) userWithoutLogin(r *http.Request, certificateUser string) BinarySafeString {
	switch {
	case certificateUser != "":
		return BinarySafeString(certificateUser)
	case c.node.PasswordFingerprint(defaultUser) != "", !c.node.Trusts(r.RemoteAddr), c.needsPassword(r), c.node.MayLackPassword():
		return ""
	}
	return defaultUser
}

// open returns the session with this ID, and creates it if necessary.
func (b *browserSessions) open(id, user, password string, now time.Time) *browserSession {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.byID[id]
	if s == nil {
		if b.byID == nil {
			b.byID = map[string]*browserSession{}
		}
		b.prune(now)
		s = &browserSession{requestSemaphore: make(chan struct{}, 1), user: user, passwordHash: sha256.Sum256([]byte(password)),
			createdAt: now}
		b.byID[id] = s
	}
	s.lastUsedAt = now
	return s
}

// find returns a session that is still valid, or else a sentence on why it is not. A session that
// has ended stays in the table, so that a reload gets the same sentence.
func (b *browserSessions) find(id string, password func(user string) string, now time.Time) (s *browserSession, whyEnded string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch s = b.byID[id]; {
	case s == nil:
		return nil, "Your session has ended: it expired, or the node has restarted."
	case s.expired(now) && !s.isRevoked:
		return nil, "Your session has expired: it lasts 12 hours, or one hour without use."
	case s.isRevoked || s.passwordHash != sha256.Sum256([]byte(password(s.user))):
		s.isRevoked = true
		return nil, revokedMessage
	}
	s.lastUsedAt = now
	return s, ""
}

func (s *browserSession) hasPassword() bool { return s.passwordHash != sha256.Sum256(nil) }

func (s *browserSession) expired(now time.Time) bool {
	return now.Sub(s.lastUsedAt) > idleMax || now.Sub(s.createdAt) > sessionAgeMax
}

// prune removes expired sessions, and the least recently used one if the table is full.
func (b *browserSessions) prune(now time.Time) {
	oldest := ""
	for id, s := range b.byID {
		if s.expired(now) {
			delete(b.byID, id)
		} else if oldest == "" || s.lastUsedAt.Before(b.byID[oldest].lastUsedAt) {
			oldest = id
		}
	}
	if len(b.byID) >= sessionsMax {
		delete(b.byID, oldest)
	}
}

// allowAttempt allows one wrong password a second for each host. An attempt counts as wrong until
// forgive is called.
func (b *browserSessions) allowAttempt(host string, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.lastFailedLoginByHost[host]) < loginInterval {
		return false
	}
	if b.lastFailedLoginByHost == nil || len(b.lastFailedLoginByHost) >= hostsMax {
		b.lastFailedLoginByHost = map[string]time.Time{}
	}
	b.lastFailedLoginByHost[host] = now
	return true
}

func (b *browserSessions) clearAttempt(host string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.lastFailedLoginByHost, host)
}

// login checks a user and a password, and sets a cookie.
func (c *Console) login(w http.ResponseWriter, r *http.Request, body []byte) {
	var q struct{ User, Password string }
	err := json.Unmarshal(body, &q)
	user := cmp.Or(q.User, defaultUser)
	password := c.node.PasswordFingerprint(user) // before CheckPassword, so that a change in between ends the session
	switch why := c.refusal(r); {
	case err != nil:
		c.reply(w, http.StatusBadRequest, nil, errBadRequest.text)
		return
	case why != "":
		c.reply(w, http.StatusForbidden, nil, why)
		return
	case password == "" && c.needsPassword(r):
		c.reply(w, http.StatusForbidden, nil, noPlainPortMessage)
		return
	case password == "" && c.node.MayLackPassword():
		c.reply(w, http.StatusServiceUnavailable, nil, startingMessage)
		return
	case !c.sessions.allowAttempt(hostOf(r.RemoteAddr), time.Now()):
		c.reply(w, http.StatusTooManyRequests, nil, "Only one attempt per second is allowed. Try again.")
		return
	case !c.node.CheckPassword(user, q.Password):
		c.node.ReportWrongPassword(r.RemoteAddr)
		c.reply(w, http.StatusForbidden, nil, "Wrong user name or password, or the user is disabled.")
		return
	}
	c.sessions.clearAttempt(hostOf(r.RemoteAddr))
	id := rand.Text()
	c.sessions.open(id, user, password, time.Now())
	http.SetCookie(w, &http.Cookie{Name: cookieName(r), Value: id, Path: Path, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.TLS != nil,
		MaxAge: int(cookieAge / time.Second)})
	c.reply(w, http.StatusOK, true, "")
}

// logout ends the session of a browser.
func (c *Console) logout(w http.ResponseWriter, r *http.Request) {
	if cookie, err := r.Cookie(cookieName(r)); err == nil {
		c.sessions.mu.Lock()
		delete(c.sessions.byID, cookie.Value)
		c.sessions.mu.Unlock()
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName(r), Path: Path, MaxAge: -1})
	c.reply(w, http.StatusOK, true, "")
}

// cookieName includes this node's port, since browsers share cookies among all ports of a host.
func cookieName(r *http.Request) string {
	name := "redoubt"
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		if _, port, err := net.SplitHostPort(local.String()); err == nil {
			name += "-" + port
		}
	}
	return name
}
