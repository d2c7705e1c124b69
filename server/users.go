package server

import (
	"errors"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// Package accounts keeps the users. This file applies them to sessions: login and logout, permissions, and commands that change users.

// newUsers returns the users, and gives package accounts the functions of the server that it needs.
func (srv *Server) newUsers() *accounts.Users {
	return accounts.New(accounts.Options{
		Conf: srv.conf, Log: srv.log, Commands: srv.table.ACL(),
		InForce: srv.usersInForce,
		Read: func(f func(*keyspace.Space)) bool {
			defer srv.machine.RUnlock()
			open := srv.machine.AwaitRLock()
			if open {
				f(srv.machine.Space())
			}
			return open
		},
		Propose: srv.ask,
		Changed: srv.reviewSessions,
		Ended:   srv.reachLoops,
	})
}

// usersInForce reports whether the group can have users: all members must run a version that supports them.
func (srv *Server) usersInForce() bool {
	return srv.machine != nil && srv.machine.Semantics() >= uint64(keyspace.SemanticsOfUsers)
}

// reviewUsers settles what the start of the node could not: see accounts.Users.Review. It is called once a second.
func (srv *Server) reviewUsers() {
	if !srv.loading.Load() { // the start itself settles the users
		membership := srv.replica.Membership()
		srv.users.Review(srv.leads() && len(membership.Voters)+len(membership.Learners) > 1, srv.pool.run)
	}
}

func (srv *Server) reviewSessions(names []string) {
	starting := srv.loading.Load()
	for _, l := range srv.loops {
		l.post(func() { l.reviewSessions(names, starting) })
	}
}

// reviewSessions applies a change of users to the sessions of this loop. names lists the changed users. A session is closed if its user was removed,
// or may not have one of the session's subscriptions any more. Other permissions need no review, since the next command checks them.
//
// If the default user needs no password any more, sessions that have not logged in get the default user. While the node starts, clients may have
// connected without a password before the node had the group's users. If the group demands a password, these sessions have to log in now.
func (l *loop) reviewSessions(names []string, starting bool) {
	open := l.srv.users.Open()
	for _, s := range l.sessions {
		switch a := s.user(); {
		case open && !s.authenticated, !open && starting && s.unasked:
			s.logOut()
		case a.User() == nil && a != l.srv.users.Stranger, slices.Contains(names, a.Name) && !s.mayHear():
			if s.changesUsers { // a command of this session made the change: its reply must leave first
				s.expelled = true
			} else {
				s.close()
			}
		}
	}
}

// mayHear reports whether the session's user may have all of its subscriptions.
func (s *session) mayHear() bool {
	rights := s.rights()
	for kind := range hearings {
		for name := range s.subs.names[kind] {
			if rights != nil && !rights.Hears([]byte(name), kind == byPattern) {
				return false
			}
		}
	}
	return true
}

// user returns the account for which the session runs its commands. Any goroutine may ask.
func (s *session) user() *accounts.Account { return s.account.Load() }

// rights returns what the user may do, or nil if the user may do everything.
func (s *session) rights() *acl.Rights { return s.account.Load().Rights() }

// logIn makes a the session's user.
func (s *session) logIn(a *accounts.Account) {
	s.authenticated, s.unasked = true, false
	s.account.Store(a)
	s.info.user.Store(&a.Name)
}

// logOut gives the session the user of a new connection: the default user if that needs no password, otherwise none.
func (s *session) logOut() {
	if s.srv.users.Open() {
		s.logIn(s.srv.users.Normal())
		s.unasked = true
		return
	}
	s.authenticated, s.unasked = false, false
	s.account.Store(s.srv.users.Stranger)
	s.info.user.Store(nil)
}

// numberCommands sets the id of each entry to the number by which package acl knows the command.
func numberCommands(c *acl.Commands, entries map[string]*entry) {
	var number func(e *entry)
	number = func(e *entry) {
		e.id, _ = c.ID(e.name)
		for _, form := range []*entry{e.reading, e.quiets, e.waiting, e.changes} {
			if form != nil {
				form.id = e.id
			}
		}
		for _, sub := range e.sub {
			number(sub)
		}
	}
	for _, e := range entries {
		if e.Flags&command.Internal == 0 {
			number(e)
		}
	}
}

// ask submits a request and returns its reply, which must be a single line. It blocks, so a loop must not call it.
func (srv *Server) ask(args [][]byte) (string, error) {
	type answer struct {
		reply string
		err   error
	}
	result := make(chan answer, 1)
	srv.submit(0, args, func(reply []byte, failed bool) {
		text := strings.TrimSpace(string(reply))
		switch {
		case failed:
			result <- answer{"", errNotSettled}
		case strings.HasPrefix(text, "-"):
			result <- answer{"", errors.New(strings.TrimPrefix(text, "-ERR "))}
		default:
			result <- answer{text, nil}
		}
	})
	a := <-result
	return a.reply, a.err
}

// reachLoops returns when the loops have run everything that was posted to them before. After a change of users, the sessions that it ends are closed
// by then.
func (srv *Server) reachLoops() {
	done := make(chan struct{}, len(srv.loops))
	for _, l := range srv.loops {
		l.post(func() { done <- struct{}{} })
	}
	for range srv.loops {
		<-done
	}
}

// changingUsers runs a command that changes users, off the loop. The function then is called after a successful change, and returns the reply. If the
// change removes the session's own user, the session is closed behind the reply.
func (s *session) changingUsers(change func(now accounts.State) ([]keyspace.User, error), then func() resp.Value) resp.Value {
	s.wait()
	s.changesUsers = true
	s.srv.pool.run(func() {
		err := s.srv.users.Change(change)
		s.loop.post(func() {
			s.loop.enter()
			defer s.loop.leave()
			s.changesUsers = false
			v := usersFault(err)
			if err == nil {
				v = then()
			}
			s.finish(v)
			if s.expelled {
				s.endBehindReplies()
			}
			s.loop.touch(s)
		})
	})
	return resp.None
}

// setPassword is CONFIG SET with requirepass. All members must agree on the password, so it enters the log before this node changes its
// configuration.
func (s *session) setPassword(password string, shared, pairs [][2]string) resp.Value {
	return s.changingUsers(func(now accounts.State) ([]keyspace.User, error) { return now.WithPassword(password) }, func() resp.Value {
		if len(shared) > 0 {
			s.srv.submit(0, members.ConfigRequest(shared), nil)
		}
		if err := s.srv.conf.ChangeAs(isLocal(s.conn), pairs, s.srv.reviewConf); err != nil {
			return resp.Error("ERR " + err.Error())
		}
		return resp.OK()
	})
}

// passwordOf returns the new value of requirepass, if that is among the directives to be set.
func passwordOf(set *conf.Set, pairs [][2]string) (password string, found bool) {
	for _, p := range pairs {
		if d, ok := set.Lookup(p[0]); ok && d.Name == "requirepass" {
			password, found = p[1], true
		}
	}
	return password, found
}

func usersFault(err error) resp.Value {
	switch {
	case err == nil:
		return resp.None
	case errors.Is(err, errNotSettled):
		return noQuorum
	}
	return resp.Error("ERR " + err.Error())
}
