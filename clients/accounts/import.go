package accounts

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
)

// A configuration was edited if its users differ from those that the node last read from it or
// wrote to it (files.go). The group imports an edit at the next startup, and remembers its last
// one. When that edit reaches the other members, it does not undo what ACL SETUSER has done since.
// But a member whose file has had that edit before is being rolled back:
//
//	member 1: A -> B             imported, and now the last edit
//	member 2: A -> B             not imported again
//	member 2: ACL SAVE writes C  its file has passed the last edit
//	member 2: C -> B             imported
//
// A joining node imports nothing.

// The server's own lines.
const (
	editLine = " edit" // the hash of the last edit, and a number that tells equal edits apart

	// seenLine lists the hashes of what any member has read or written, oldest first. It is for
	// nodes without an exact Record, and for members of releases before 0.7.0.
	seenLine     = " seen"
	seenMax      = 100
	seenHashSize = 16 // characters

	joinedSuffix = "-joined" // after the hash of users that a joining node had, and that were not imported
	noUsersHash  = "none"    // stands for a configuration without users
)

// Startup describes how this node has started.
type Startup struct {
	IsJoining bool
	IsRestart bool   // a node has run on this directory before, unlike on a restored one
	Last      Record // the last argument of Save
	Save      func(Record)
}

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
	u.record(u.files.source)
	return nil
}

// imports reports whether the users of a configuration replace those of the group.
func (s Startup) imports(g *startupUsers, seen []string, lastEdit string) bool {
	hash := g.hash()
	isSeen := func(hashes ...string) bool {
		return slices.ContainsFunc(hashes, func(h string) bool { return slices.Contains(seen, h) })
	}
	switch {
	case s.IsJoining:
		return false
	case s.Last.Hash == hash:
		return len(seen) == 0 // the group could not have users at the last startup
	case s.Last.isExact():
		return !strings.HasPrefix(lastEdit, hash) || s.Last.PassedEdit == lastEdit
	case s.IsRestart && (len(seen) == seenMax || isSeen(g.commandHashes...)): // the node may have written the file itself
		return false
	}
	return !isSeen(hash, hash+joinedSuffix) && !isSeen(g.readHashes...)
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
		case u.startup.imports(g, seen, now.space.UserLine(editLine)):
			changes := now.changesBy(g)
			changed = len(changes) > 0
			return append(changes, now.recordEdit(g.hash())...), nil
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

// recordEdit returns the lines that make a configuration the group's last edit.
func (a AppliedUsers) recordEdit(hash string) []keyspace.User {
	return []keyspace.User{a.recordSeen(hash), {Name: editLine, ACLLine: fmt.Sprint(hash, " ", a.space.UsersSerial())}}
}

// Saved returns the change that adds to seenLine the users that are about to be written to a file.
// It notes them as the next start will read them: without the redundant rules that ACL SETUSER
// keeps. Reading must keep dropping those, or an upgrade would change the hash of an unchanged
// file, which would then undo later changes.
func (a AppliedUsers) Saved(list []*acl.User) []keyspace.User {
	hash := hashOf(asRead(a.Rules, list))
	if strings.HasSuffix(a.space.UserLine(seenLine), hash) {
		return nil
	}
	return []keyspace.User{a.recordSeen(hash)}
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
