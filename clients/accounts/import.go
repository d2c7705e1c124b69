package accounts

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/edits"
	"github.com/redoubt-db/redoubt/keyspace"
)

// A startup changes the users whose lines package edits takes for new edits, and of such a user
// only the parts that were edited. A joining node changes nothing. A single node has no other files
// to agree with, so it takes any change of its own for an edit.

// Startup describes how this node has started.
type Startup struct {
	IsJoining   bool
	IsRestart   bool // a node has run on this directory before, unlike on a restored one
	IsAlone     bool // the group has no other member now
	IsAutomatic bool // no operator has ordered it, so edits wait

	Record, Hashes string // the last argument of Save, and what releases up to 0.13.0 have kept instead
	Save           func(record string)
}

// isSingleNode is false for the survivor of a group, whose files may have missed changes.
func (s Startup) isSingleNode(a AppliedUsers) bool { return s.IsAlone && !a.hasHadPeers() }

// HasHadPeers reports whether the group has ever had other members or shards.
func (u *Users) HasHadPeers() (hasHad bool) {
	u.ReadState(func(space *keyspace.Space) { hasHad = AppliedUsers{space: copyUserLines(space)}.hasHadPeers() })
	return hasHad
}

// Start applies the edits of the configuration. It comes before any call of Review.
func (u *Users) Start(s Startup) error {
	if !u.GroupSupportsUsers() { // so there are none to adopt
		s.IsJoining, s.IsAutomatic = false, false
	}
	u.startup = s
	u.configuredUsers.CompareAndSwap(nil, u.files.lastRead())
	return u.ImportIntoGroup()
}

// ExpectEdit is called on a single node before its port opens, with Startup.Record and Hashes. If
// the configuration has changed, the stored users are outdated until Start has applied it.
func (u *Users) ExpectEdit(record, hashes string) {
	last, g := decodeRecord(record), u.files.lastRead()
	u.hasPendingEdit.Store(last.lines != nil && len(compare(last, g, "").Changed()) > 0 ||
		last.lines == nil && hashes != "" && !strings.HasPrefix(hashes, g.hash()))
}

// HasPendingEdit reports whether ExpectEdit has found one. It means nothing after startup.
func (u *Users) HasPendingEdit() bool { return u.hasPendingEdit.Load() }

// MayRevoke reports whether the startup that is under way may yet revoke a login. args are those of
// AUTH.
func (u *Users) MayRevoke(args [][]byte) bool {
	if len(args) == 0 || !u.hasPendingEdit.Load() {
		return false
	}
	name, password, g := acl.Default, args[len(args)-1], u.onDisk.Load()
	if len(args) > 1 {
		name = string(args[0])
	}
	admits := func(user *acl.User) bool { return user.Name == name && user.Admits(password) }
	return !slices.ContainsFunc(g.withDefault(g.defaultUser()), admits)
}

// ImportIntoGroup proposes the edits of this node's configuration, if all members support users by
// now.
func (u *Users) ImportIntoGroup() error {
	configured, s := u.configuredUsers.Load(), u.startup
	if configured == nil || !u.GroupSupportsUsers() {
		return nil
	}
	var changes []keyspace.User
	var last record
	err := u.change(func(now AppliedUsers) (records []keyspace.User, _ error) {
		g := configured
		if g.isFromJoinLogin && now.space.UsersSerial() > 0 {
			g = u.files.lastRead()
		}
		switch changes, last = nil, now.lastRecord(s, g); {
		case s.IsAutomatic:
		case !s.IsJoining:
			changes, records = now.applyEdits(last, g, s.isSingleNode(now))
		case (g.users != nil || g.password != "") && !now.hasSeen(g):
			records = now.remember(seenLine, filesMax, g.hash()+joinedSuffix)
		}
		return slices.Concat(changes, records), nil
	}, false)
	if err != nil {
		return fmt.Errorf("hand the users of the configuration to the cluster: %w", err)
	}
	if len(changes) > 0 {
		var names []string
		for _, c := range changes {
			names = append(names, c.Name)
		}
		u.Log.Info("This start has changed the users whose lines were edited", "changed", listOf(names))
	}
	u.configuredUsers.CompareAndSwap(configured, nil)
	u.ReadState(func(space *keyspace.Space) { // until now, configured users stood in for some of the group's
		list, _ := space.Users()
		u.Update(list, true)
	})
	u.files.mu.Lock()
	defer u.files.mu.Unlock()
	u.files.lastNames = slices.Collect(maps.Keys(last.lines))
	if !s.IsAutomatic || !s.IsRestart {
		last = last.afterRead(u.files.read, u.internalLine(editsLine), allLines)
	}
	if s.IsJoining {
		last = last.withSavedLines(u.files.read, u.internalLine(editsLine), strings.Fields(u.internalLine(textsLine)))
	}
	u.setRecord(last)
	return nil
}

// applyEdits returns the changes of users by a startup, and the records of its edits.
func (a AppliedUsers) applyEdits(last record, g *configuration, isSingle bool) (changes, records []keyspace.User) {
	c, revoked := a.compare(last, g), a.listedCredentials()
	names := c.Changed()
	if isSingle {
		c.IsReplaced, revoked = false, nil
	} else {
		isOldCopy := c.IsReplaced && a.hasSeen(g) // the Original of a line that release 0.13.0 has written is not known
		names = slices.DeleteFunc(names, func(name string) bool {
			line := c.Last.Line(name)
			return !c.IsNew(name) || isOldCopy && line.Original != line.Value
		})
	}
	defaultUser := a.User(acl.Default)
	for _, name := range names {
		switch user := a.edited(c, name, g, revoked, isSingle); {
		case name == acl.Default:
			defaultUser = user
		case name == passwordLine:
		case user == nil && a.User(name) != nil:
			changes = append(changes, keyspace.User{Name: name})
		case user != nil && user.String() != a.space.UserLine(name):
			changes = append(changes, Line(user))
		}
	}
	uncovers := slices.Contains(names, acl.Default) && uncoversPassword(c, g)
	if uncovers || g.usesPassword() && slices.Contains(names, passwordLine) {
		user := *defaultUser
		user.On = user.On || uncovers
		defaultUser = withoutRevoked(*requirePassword(&user, g.password), a.User(acl.Default), revoked)
	}
	if isSingle && defaultUser.Open() { // a single node whose file has a password never starts without one
		defaultUser = withLoginOf(*defaultUser, g.defaultUser())
	}
	isFirst := len(names) > 0 && a.space.UserLine(acl.Default) == ""
	if isFirst || defaultUser.String() != a.User(acl.Default).String() {
		changes = append(changes, Line(defaultUser))
	}
	if len(names) == 0 {
		return changes, nil
	}
	return changes, append(a.recordApplied(g, names), a.recordEdits(c, names, "")...)
}

// recordApplied returns the records of a configuration whose edited lines are in force.
func (a AppliedUsers) recordApplied(g *configuration, names []string) []keyspace.User {
	if slices.Equal(names, []string{passwordLine}) { // the file of users may be an old one
		return a.remember(seenLine, filesMax, g.hash())
	}
	return a.recordFile(g)
}

// edited returns a user after the edit of its line, or nil. The default user stays without a line,
// since a lost file must not give more rights to clients without a login.
func (a AppliedUsers) edited(c edits.Comparison, name string, g *configuration, revoked []string, isSingle bool) *acl.User {
	before, current, after := userOf(c.Before(name)), a.User(name), userOf(c.Value(name))
	if after == nil && name == acl.Default {
		return current
	}
	if after == nil || name == passwordLine {
		return nil
	}
	if before != nil && current == nil { // it was deleted, and its line has stayed
		if isSingle && !hasSameLogin(before, after) {
			return withoutRevoked(*after, nil, credentialsOf(before))
		}
		return nil
	}
	// A node that has joined with a saved file has never read the operator's version of this line.
	replacesSaved := before != nil && c.IsReplaced && c.Last.Line(name).Original == edits.Missing
	user := *after
	if before != nil && !replacesSaved {
		user.Selectors = a.Rules.Commands.Merge(before, current, after)
	} else if current != nil && !isSingle { // the new line may be older than the commands, which may have revoked anything
		everything := acl.NewDefault()
		everything.Selectors = slices.Concat(everything.Selectors, current.Selectors[1:], after.Selectors[1:])
		user.Selectors = a.Rules.Commands.Merge(everything, current, after)
	}
	if before != nil && hasSameLogin(before, after) || name == acl.Default && g.usesPassword() {
		return withLoginOf(user, current)
	}
	edited := withoutRevoked(user, current, append(credentialsOf(before), revoked...))
	if before != nil && before.On == after.On || replacesSaved {
		edited.On = edited.On && current.On
	}
	return edited
}

// userOf takes the value of a line, and returns nil if that is missing.
func userOf(value string) *acl.User {
	if user, err := acl.ParseUser(value); err == nil && value != edits.Missing {
		return user
	}
	return nil
}

// uncoversPassword reports whether requirepass counts, now that the default user's line no longer
// overrides it. One that CONFIG REWRITE has left next to that line may be outdated.
func uncoversPassword(c edits.Comparison, g *configuration) bool {
	before, line := userOf(c.Before(acl.Default)), c.Last.Line(passwordLine)
	return g.usesPassword() && before != nil && !before.Open() && (line.Value == line.Original || c.IsEdited(passwordLine))
}
