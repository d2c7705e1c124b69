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
	idleMax     = time.Hour
	sessionMax  = 12 * time.Hour
	attemptGap  = time.Second // between two passwords from one address
	sessionsMax = 1000        // that are kept; the least used goes
	hostsMax    = 1000        // whose last attempt is remembered
)

const defaultUser = "default"

// session is one browser that has logged in, or one address where no password is set.
type session struct {
	turn        chan struct{} // holds a value while a question is at work
	user        string
	proof       [sha256.Size]byte
	began, used time.Time
}

// sessions are known by a random cookie. Where no password is set, they are known by the client's host.
type sessions struct {
	mu       sync.Mutex
	byID     map[string]*session
	attempts map[string]time.Time // the last wrong password, by host
}

// protectedFrom tells whether protected mode keeps a request out. As on the client port, that goes for all users.
func (c *Console) protectedFrom(r *http.Request) bool {
	return c.node.Password(defaultUser) == "" && !c.node.Trusts(r.RemoteAddr)
}

// session finds the session of a request. A browser that has not logged in is the default user, if that needs no password.
func (c *Console) session(r *http.Request) (*session, bool) {
	now := time.Now()
	if cookie, err := r.Cookie(cookieName(r)); err == nil {
		if s, ok := c.sessions.find(cookie.Value, c.node.Password, now); ok {
			return s, true
		}
	}
	if c.node.Password(defaultUser) != "" || !c.node.Trusts(r.RemoteAddr) {
		return nil, false
	}
	return c.sessions.open("host "+hostOf(r.RemoteAddr), defaultUser, "", now), true
}

// open returns the session id, and makes it if it is not there.
func (l *sessions) open(id, user, password string, now time.Time) *session {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.byID[id]
	if s == nil {
		if l.byID == nil {
			l.byID = map[string]*session{}
		}
		l.prune(now)
		s = &session{turn: make(chan struct{}, 1), user: user, proof: sha256.Sum256([]byte(password)), began: now}
		l.byID[id] = s
	}
	s.used = now
	return s
}

// find returns a session that has not ended. A change of its user's passwords ends it.
func (l *sessions) find(id string, password func(user string) string, now time.Time) (*session, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.byID[id]
	if s == nil || s.over(now) || s.proof != sha256.Sum256([]byte(password(s.user))) {
		delete(l.byID, id)
		return nil, false
	}
	s.used = now
	return s, true
}

func (s *session) over(now time.Time) bool {
	return now.Sub(s.used) > idleMax || now.Sub(s.began) > sessionMax
}

// prune makes room for one more.
func (l *sessions) prune(now time.Time) {
	oldest := ""
	for id, s := range l.byID {
		if s.over(now) {
			delete(l.byID, id)
		} else if oldest == "" || s.used.Before(l.byID[oldest].used) {
			oldest = id
		}
	}
	if len(l.byID) >= sessionsMax {
		delete(l.byID, oldest)
	}
}

// mayTry allows one wrong password a second for each host. An attempt counts as wrong until forgive is called.
func (l *sessions) mayTry(host string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.attempts[host]) < attemptGap {
		return false
	}
	if l.attempts == nil || len(l.attempts) >= hostsMax {
		l.attempts = map[string]time.Time{}
	}
	l.attempts[host] = now
	return true
}

const noPassword = "This node has no password, and protected mode lets nobody in from other machines. Set requirepass, or open the page on the node's own machine or through a tunnel."

func (l *sessions) forgive(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.attempts, host)
}

// login takes a user and a password, and gives a cookie.
func (c *Console) login(w http.ResponseWriter, r *http.Request, asked []byte) {
	var q struct{ User, Password string }
	err := json.Unmarshal(asked, &q)
	user := cmp.Or(q.User, defaultUser)
	password := c.node.Password(user) // before Admits, so that a change in between ends the session
	switch {
	case err != nil:
		c.reply(w, http.StatusBadRequest, nil, "the question is not what this version of the page asks: load it again")
		return
	case c.protectedFrom(r):
		c.reply(w, http.StatusForbidden, nil, noPassword)
		return
	case !c.sessions.mayTry(hostOf(r.RemoteAddr), time.Now()):
		c.reply(w, http.StatusTooManyRequests, nil, "Only one attempt a second is taken. Try again.")
		return
	case !c.node.Admits(user, q.Password):
		c.node.WrongPassword(r.RemoteAddr)
		c.reply(w, http.StatusForbidden, nil, "That is not the password. Or the user does not exist, or is off.")
		return
	}
	c.sessions.forgive(hostOf(r.RemoteAddr))
	id := rand.Text()
	c.sessions.open(id, user, password, time.Now())
	http.SetCookie(w, &http.Cookie{Name: cookieName(r), Value: id, Path: Path, HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.TLS != nil,
		MaxAge: int(sessionMax / time.Second)})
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

// cookieName has the port of this node: browsers give the cookies of one port to all others of the machine.
func cookieName(r *http.Request) string {
	name := "redoubt"
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		if _, port, err := net.SplitHostPort(local.String()); err == nil {
			name += "-" + port
		}
	}
	return name
}
