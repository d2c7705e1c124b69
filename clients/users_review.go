package clients

import (
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/internal/interest"
)

// Rights are checked when a command begins. This file checks them again for what outlasts a command: waiting, subscriptions, MONITOR, SYNC and
// caches. It runs on the session's loop, except where a comment says otherwise.

// reviewSessions has each loop review its sessions. Apply calls it, so the review runs before a loop hears of any later write.
func (svc *Service) reviewSessions(names []string) {
	starting := svc.node.Loading.Load()
	for _, l := range svc.servingLoops() {
		l.post(func() { l.reviewSessions(names, starting) })
	}
}

// reviewSessions applies a change of users to the sessions of this loop. names lists the changed users. A session is closed if its user was removed,
// or may not listen to what the session listens to.
//
// If the default user needs no password any more, sessions that have not logged in get the default user. While the node starts, clients may have
// connected without a password before the node had the group's users. If the group demands a password, these sessions have to log in now.
func (l *loop) reviewSessions(names []string, starting bool) {
	open := l.svc.users.Open()
	for _, s := range l.sessions {
		switch a := s.user(); {
		case open && !s.authenticated, !open && starting && s.unasked:
			s.logOut()
		case a.User() == nil && a != l.svc.users.Stranger, slices.Contains(names, a.Name) && !(s.mayHear() && s.mayStream()):
			if s.changesUsers { // a command of this session made the change: its reply must leave first
				s.expelled = true
			} else {
				s.close()
			}
		case slices.Contains(names, a.Name):
			s.reviewWaiting()
		}
	}
}

// mayHear reports whether the session's user may have all of its subscriptions.
func (s *Session) mayHear() bool {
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

// mayStream reports whether the user may still run the commands that go on sending to this session.
func (s *Session) mayStream() bool {
	rights, flags := s.rights(), s.info.flags.Load()
	may := func(name string) bool {
		id, _ := s.svc.users.Commands.ID(name)
		return rights == nil || rights.Judge(id, nil, nil).Missing == acl.Nothing
	}
	return (flags&flagMonitor == 0 || may("monitor")) && (s.cache == nil || may("client|tracking")) && (s.export == nil || may("sync") || may("psync"))
}

// reviewWaiting ends a blocked command that the user may not run any more. It also has the client empty its cache, since the client will not hear
// of keys that it has lost.
func (s *Session) reviewWaiting() {
	if s.cache != nil {
		if all := (interest.Notice[*Session]{To: s.cache.Cache}); s.pendingWrites > 0 {
			s.svc.posts.notify([]interest.Notice[*Session]{all})
		} else {
			s.invalidate(all, false)
		}
	}
	if b := s.blocked; b != nil && !b.allowed() {
		b.end(b.refusal(), nil)
	}
}

// allowed reports whether the user may still run the command that waits. Any loop may call it.
func (b *waiter) allowed() bool {
	rights := b.s.rights()
	if rights == nil {
		return true
	}
	v, _ := b.s.judge(rights, b.e, b.sent)
	return v.Missing == acl.Nothing && !slices.ContainsFunc(b.patterns, func(p []byte) bool { return !rights.ReadsAll(b.e.id, b.sent, p) })
}

// refusal returns the reply to a command that waits and is not allowed any more.
func (b *waiter) refusal() []byte {
	if rights := b.s.rights(); rights != nil {
		if v := b.s.forbids(rights, b.e, b.sent); !v.IsNone() {
			return v.Append(nil, b.proto)
		}
	}
	return errKeyDenied.Append(nil, b.proto)
}

// known returns those of some keys that the user may learn of. It does not change keys, which other sessions share.
func (s *Session) known(keys []string) []string {
	rights := s.rights()
	if rights == nil {
		return keys
	}
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !rights.Knows([]byte(key)) })
}
