package accounts

import (
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
)

// A startup imports what package edits takes for a new edit. A joining node imports nothing.
// A single node has no other files to agree with, so it takes any change of its own for an edit.
//
// The users of a configuration and its requirepass are two settings, since they are usually in two
// files. A new password must not bring back the users of an old aclfile, nor a new user the old
// password.

// Startup describes how this node has started.
type Startup struct {
	IsJoining bool
	IsRestart bool   // a node has run on this directory before, unlike on a restored one
	IsAlone   bool   // the group has no other member now
	Last      Record // the last argument of Save
	Save      func(Record)

	hasLostUsers bool // the configuration had users at the last startup, and has none now
}

// selection names some of the settings of a configuration.
type selection struct{ users, password bool }

// Start imports the users of the configuration if the startup calls for that. It comes before any
// call of Review.
func (u *Users) Start(s Startup) error {
	s.IsJoining = s.IsJoining && u.GroupSupportsUsers() // otherwise there are none to adopt
	if written := u.writtenUsers.Load(); written == nil || written.users == nil {
		s.hasLostUsers = s.Last.hasUsers() && !s.IsJoining && u.GroupSupportsUsers() && u.Conf.Bool("reset-removed-directives")
		if s.hasLostUsers && written == nil {
			u.configuredUsers.Store(&startupUsers{})
		}
	}
	u.startup = s
	if err := u.ImportIntoGroup(); err != nil {
		return err
	}
	u.files.mu.Lock()
	defer u.files.mu.Unlock()
	u.files.record, u.files.save = s.Last, s.Save
	u.record(u.files.source, selection{true, true})
	return nil
}

// ExpectEdit is called on a single node before its port opens, with the Hash of its last Record.
// If the configuration has changed, the stored users are outdated until Start has applied it.
func (u *Users) ExpectEdit(lastHash string) {
	u.hasPendingEdit.Store(lastHash != "" && lastHash != u.writtenUsers.Load().hash())
}

// MayRevoke reports whether the startup that is under way may yet revoke a login. args are those of
// AUTH.
func (u *Users) MayRevoke(args [][]byte) bool {
	if len(args) == 0 || !u.hasPendingEdit.Load() {
		return false
	}
	name, password, written := acl.Default, args[len(args)-1], u.writtenUsers.Load()
	if len(args) > 1 {
		name = string(args[0])
	}
	return written == nil || !slices.ContainsFunc(withDefault(written.users, written.password), func(user *acl.User) bool {
		return user.Name == name && user.Admits(password)
	})
}

// isSingleNode is false for the survivor of a group, whose files may have missed changes.
func (s Startup) isSingleNode(h history) bool { return s.IsAlone && !h.hasHadPeers }

// removesUsers reports whether the loss of all user lines is an edit to apply. In a group, they
// must have been the last edit, since those of a joining node have never counted. And no member may
// have written them, since an old copy of the file also lacks the lines of CONFIG REWRITE.
func (s Startup) removesUsers(h history) bool {
	wereLastEdit := isLastEdit(h.lastEdit, s.Last.Hash) && s.Last.HadEdit == h.lastEdit
	return s.hasLostUsers && (s.isSingleNode(h) || wereLastEdit && !mayContain(h.saved, s.Last.Hash))
}

// imports returns the settings of a configuration that replace those of the group.
func (s Startup) imports(g *startupUsers, h history) selection {
	switch {
	case s.IsJoining:
		return selection{}
	case len(h.seen) == 0: // also for an unchanged file: the group could not have users at the last startup
		return selection{true, true}
	case s.Last.Hash == g.hash():
		return selection{}
	case !s.Last.isExact():
		mayBeOwn := s.IsRestart && (len(h.seen) == historyMax || h.hasSeen(g.commandHashes...))
		isNew := !mayBeOwn && !h.hasSeen(g.hash(), g.hash()+joinedSuffix) && !h.hasSeen(g.readHashes...)
		return selection{isNew, isNew}
	}
	users, password := s.Last.settings()
	// If only acl-pubsub-default has changed, the file applies unless that would undo a command.
	isReinterpreted := g.users != nil && users.Value == g.textHash && password.Value == g.passwordValue() && h.inForce == s.Last.Hash
	if s.isSingleNode(h) && users.Value != "" {
		return selection{g.users != nil && users.Value != g.textHash || isReinterpreted,
			g.usesPassword() && password.Value != g.passwordValue()}
	}
	return selection{h.hasNewUsers(g, users) || isReinterpreted, h.hasNewPassword(g, s.Last)}
}

// ImportIntoGroup proposes this node's configured users to the group, if all members support users
// by now.
func (u *Users) ImportIntoGroup() error {
	g := u.configuredUsers.Load()
	if g == nil || !u.GroupSupportsUsers() {
		return nil
	}
	var changes []keyspace.User
	err := u.change(func(now AppliedUsers) ([]keyspace.User, error) {
		h := now.history()
		taken := u.startup.imports(g, h)
		if _, last := u.startup.Last.settings(); g.closesDefault && last.Value == g.passwordValue()+ignoredSuffix && !taken.users {
			taken.password = now.User(acl.Default).Open() // a line that an earlier release has ignored is no edit
		}
		switch changes = nil; {
		case g.keepExisting && now.space.UsersSerial() > 0:
		case taken.users || taken.password || u.startup.removesUsers(h):
			changes = now.startupChanges(u.startup, g, taken, h)
			return slices.Concat(changes, now.recordEdit(g, taken), now.recordStartupFile(g, taken, u.startup.Last)), nil
		case u.startup.isSingleNode(h) && !u.startup.IsJoining:
			changes = now.closeDefault(g)
			return changes, nil
		case u.startup.IsJoining && !h.hasSeen(g.hash()):
			return []keyspace.User{now.remember(seenLine, g.hash()+joinedSuffix)}, nil
		}
		return nil, nil
	}, false)
	if err != nil {
		return fmt.Errorf("hand the users of the configuration to the cluster: %w", err)
	}
	if len(changes) > 0 {
		u.Log.Info("The users of this node's configuration are those of the whole cluster now", "changed", namesOf(changes))
	}
	u.configuredUsers.CompareAndSwap(g, nil)
	u.ReadState(func(space *keyspace.Space) { // until now, configured users stood in for some of the group's
		list, _ := space.Users()
		u.Update(list, true)
	})
	return nil
}

// startupChanges returns the changes by which a startup applies an edit.
func (a AppliedUsers) startupChanges(s Startup, g *startupUsers, taken selection, h history) []keyspace.User {
	if s.removesUsers(h) {
		emptied := *g
		emptied.users = withDefault(nil, g.password)
		if !g.usesPassword() { // a lost file must not give more rights to clients without a login
			emptied.users = []*acl.User{a.User(acl.Default)}
		}
		g, taken.users = &emptied, true
	}
	taken.password = taken.password || g.closesDefault && s.isSingleNode(h) && a.User(acl.Default).Open()
	changes := a.changesBy(g, taken)
	if !s.isSingleNode(h) {
		return a.withoutRevoked(changes, g, h)
	}
	if !slices.ContainsFunc(changes, func(c keyspace.User) bool { return c.Name == acl.Default }) {
		changes = append(changes, a.closeDefault(g)...)
	}
	return changes
}

// closeDefault returns the change that ends access without a login, if the configuration does not
// allow such access.
func (a AppliedUsers) closeDefault(g *startupUsers) []keyspace.User {
	current := a.User(acl.Default)
	if !current.Open() {
		return nil
	}
	if g.usesPassword() {
		return []keyspace.User{Line(requirePassword(current, g.password))}
	}
	i := slices.IndexFunc(g.users, func(u *acl.User) bool { return u.Name == acl.Default && !u.Open() })
	if i < 0 {
		return nil
	}
	current.On, current.NoPass, current.Passwords = g.users[i].On, g.users[i].NoPass, g.users[i].Passwords
	return []keyspace.User{Line(current)}
}

// namesOf returns the first few names, for the log.
func namesOf(changes []keyspace.User) (names []string) {
	const namesMax = 20
	for _, c := range changes[:min(len(changes), namesMax)] {
		names = append(names, c.Name)
	}
	return names
}

// changesBy returns the changes by which a startup or ACL LOAD applies a configuration. If its
// users do not include the default user, and that one needs a login, only a new requirepass changes
// it. The same goes for the password of a default user that they leave open.
func (a AppliedUsers) changesBy(g *startupUsers, taken selection) []keyspace.User {
	current, hasNewPassword := a.User(acl.Default), taken.password && g.usesPassword()
	switch {
	case g.users == nil || !taken.users:
		if !hasNewPassword || !current.NoPass && current.Admits([]byte(g.password)) {
			return nil
		}
		return []keyspace.User{Line(requirePassword(current, g.password))}
	case g.closesDefault && !hasNewPassword:
		listed := *g.users[slices.IndexFunc(g.users, func(u *acl.User) bool { return u.Name == acl.Default })]
		listed.NoPass, listed.Passwords = current.NoPass, current.Passwords
		return a.Replace(append(withoutDefault(g.users), &listed))
	case g.definesDefault || hasNewPassword || current.Open():
		return a.Replace(g.users)
	}
	return a.Replace(append(withoutDefault(g.users), current))
}

// WithPassword returns the change by CONFIG SET requirepass, which gives the default user of the
// whole group another password.
func (a AppliedUsers) WithPassword(password string) ([]keyspace.User, error) {
	return []keyspace.User{Line(requirePassword(a.User(acl.Default), password)), a.remember(seenLine, passwordHash(password))}, nil
}
