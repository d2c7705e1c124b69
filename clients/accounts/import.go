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
}

// selection names some of the settings of a configuration.
type selection struct{ users, password bool }

// Start imports the users of the configuration if the startup calls for that. It comes before any
// call of Review.
func (u *Users) Start(s Startup) error {
	s.IsJoining = s.IsJoining && u.GroupSupportsUsers() // otherwise there are none to adopt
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

// isSingleNode is false for the survivor of a group, whose files may have missed changes.
func (s Startup) isSingleNode(h history) bool { return s.IsAlone && !h.hasHadPeers }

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
		switch changes = nil; {
		case g.keepExisting && now.space.UsersSerial() > 0:
		case taken.users || taken.password:
			if changes = now.changesBy(g, taken); !u.startup.isSingleNode(h) {
				changes = now.withoutRevoked(changes, g, h)
			}
			return slices.Concat(changes, now.recordEdit(g, taken)), nil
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
// it.
func (a AppliedUsers) changesBy(g *startupUsers, taken selection) []keyspace.User {
	current, hasNewPassword := a.User(acl.Default), taken.password && g.usesPassword()
	switch {
	case g.users == nil || !taken.users:
		if !hasNewPassword || !current.NoPass && current.Admits([]byte(g.password)) {
			return nil
		}
		return []keyspace.User{Line(requirePassword(current, g.password))}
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
