package accounts

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
)

// The group imports the users of a configuration at the first restart after they were edited, and
// records their hash. It also records what ACL LOAD reads, and what ACL SAVE and CONFIG REWRITE
// write. So a change by ACL SETUSER survives a restart with the same file, and also the rollout of
// one new file to the remaining members. A joining node imports nothing.

// seenLine is the server's own line that lists those hashes, oldest first.
const (
	seenLine     = " seen"
	seenMax      = 100
	seenHashSize = 16 // characters

	joinedSuffix = "-joined" // after the hash of users that a joining node had, and that were not imported
	noUsersHash  = "none"    // stands for a configuration without users
)

// Startup describes how this node has started.
type Startup struct {
	IsJoining bool
	LastHash  string // the result of Users.Start at the last startup; "" if it is not known
}

// Start imports the users of the configuration if the startup calls for that, and returns their
// hash. It comes before any call of Review.
func (u *Users) Start(s Startup) (hash string, err error) {
	s.IsJoining = s.IsJoining && u.GroupSupportsUsers() // otherwise there are none to adopt
	u.startup, hash = s, noUsersHash
	if written := u.writtenUsers.Load(); written != nil {
		hash = written.hash()
	}
	return hash, u.ImportIntoGroup()
}

// imports reports whether the users of a configuration replace those of the group.
func (s Startup) imports(g *startupUsers, seen []string) bool {
	hash := g.hash()
	switch position := slices.Index(seen, hash); {
	case s.IsJoining:
		return false
	case s.LastHash != "" && s.LastHash != hash: // edited: unless the group has taken it after this node's previous one
		return position < 0 || position < slices.Index(seen, s.LastHash)
	case s.LastHash == hash && len(seen) > 0:
		return false
	}
	return !slices.ContainsFunc(seen, func(h string) bool { return h == hash || h == g.legacyHash || h == hash+joinedSuffix })
}

// ImportIntoGroup proposes this node's configured users to the group, if all members support users
// by now.
func (u *Users) ImportIntoGroup() error {
	g := u.configuredUsers.Load()
	if g == nil || !u.GroupSupportsUsers() {
		return nil
	}
	changed := false
	err := u.Change(func(now AppliedUsers) ([]keyspace.User, error) {
		seen := strings.Fields(now.space.UserLine(seenLine))
		switch changed = false; {
		case g.keepExisting && now.space.UsersSerial() > 0:
		case u.startup.imports(g, seen):
			changes := now.changesBy(g)
			changed = len(changes) > 0
			return append(changes, now.recordSeen(g.hash())), nil
		case u.startup.IsJoining && !slices.Contains(seen, g.hash()):
			return []keyspace.User{now.recordSeen(g.hash() + joinedSuffix)}, nil
		}
		return nil, nil
	})
	if err != nil {
		return fmt.Errorf("hand the users of the configuration to the cluster: %w", err)
	}
	if changed {
		u.Log.Info("The users of this node's configuration are those of the whole cluster now")
	}
	u.configuredUsers.CompareAndSwap(g, nil)
	u.ReadState(func(space *keyspace.Space) { // until now, configured users stood in for some of the group's
		list, _ := space.Users()
		u.Update(list, true)
	})
	return nil
}

func (a AppliedUsers) changesBy(g *startupUsers) []keyspace.User {
	if g.users != nil {
		return a.Replace(g.users)
	}
	u := a.User(acl.Default)
	if !u.NoPass && u.Admits([]byte(g.password)) {
		return nil
	}
	return []keyspace.User{Line(requirePassword(u, g.password))}
}

// Seen returns the change that records that the group has seen the users in list, which were just
// read from a file. It returns nil if that is already the newest record.
func (a AppliedUsers) Seen(list []*acl.User) []keyspace.User {
	hash := hashOf(list)
	if strings.HasSuffix(a.space.UserLine(seenLine), hash) {
		return nil
	}
	return []keyspace.User{a.recordSeen(hash)}
}

// Saved is Seen for users that were just written to a file. It notes them as the next start will
// read them: without the redundant rules that ACL SETUSER keeps. Reading must keep dropping those,
// or an upgrade would change the hash of an unchanged file, which would then undo later changes.
func (a AppliedUsers) Saved(list []*acl.User) []keyspace.User {
	return a.Seen(asRead(a.Rules, list))
}

// asRead returns users as they are after they were written to a file and read again.
func asRead(rules acl.Rules, list []*acl.User) []*acl.User {
	read := slices.Clone(list)
	for i, u := range list {
		if reduced, err := rules.Set(rules.NewUser(u.Name), u.Words()[1:]); err == nil {
			read[i] = reduced
		}
	}
	return read
}

// recordSeen adds a hash to seenLine, as the newest.
func (a AppliedUsers) recordSeen(hash string) keyspace.User {
	old := strings.Fields(a.space.UserLine(seenLine))
	list := append(slices.DeleteFunc(old, func(other string) bool { return other == hash }), hash)
	return keyspace.User{Name: seenLine, ACLLine: strings.Join(list[max(0, len(list)-seenMax):], " ")}
}

// WithPassword returns the change by CONFIG SET requirepass, which gives the default user of the
// whole group another password.
func (a AppliedUsers) WithPassword(password string) ([]keyspace.User, error) {
	u := requirePassword(a.User(acl.Default), password)
	g := startupUsers{password: password}
	return []keyspace.User{Line(u), a.recordSeen(g.hash())}, nil
}
