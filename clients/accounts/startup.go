package accounts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
)

// A configuration defines users with user lines, aclfile or requirepass. The group imports them
// once, at the first startup with that definition, and records that it has seen them. So a change
// by ACL SETUSER survives a restart with the same file, an old file on another member restores
// nothing, and a new definition in the file takes effect on all members after a restart. The same
// applies to what ACL SAVE and CONFIG REWRITE write.

// seenLine is the server's own line that lists the hashes of the imported definitions, oldest
// first.
const (
	seenLine     = " seen"
	seenMax      = 100
	seenHashSize = 16 // characters
)

// startupUsers is the users or the password that this node was started with.
type startupUsers struct {
	users        []*acl.User // all of them; nil if only a password was given
	password     string      // requirepass, if users does not have the default user
	keepExisting bool        // do not change the group's existing users: the password is masterauth, see AdoptPassword
}

// hash is equal for two startups with the same users and password.
func (u *startupUsers) hash() string {
	if u.users == nil {
		return acl.HashPassword([]byte("requirepass " + acl.HashPassword([]byte(u.password))))[:seenHashSize]
	}
	return hashOf(u.users)
}

func hashOf(list []*acl.User) string {
	var lines []string
	for _, u := range list {
		lines = append(lines, u.String())
	}
	slices.Sort(lines)
	return acl.HashPassword([]byte(strings.Join(lines, "\n")))[:seenHashSize]
}

// LoadConfigured reads the configuration. Until the group has users, this node uses the configured
// ones.
func (u *Users) LoadConfigured() error {
	list, err := u.configured()
	if err != nil {
		return err
	}
	password := u.Conf.String("requirepass")
	if list != nil && !slices.ContainsFunc(list, func(user *acl.User) bool { return user.Name == acl.Default }) {
		list, password = append(list, requirePassword(acl.NewDefault(), password)), ""
	}
	if i := slices.IndexFunc(list, func(user *acl.User) bool { return user.Name == acl.Default }); i >= 0 && password != "" &&
		(list[i].NoPass || !list[i].Admits([]byte(password))) {
		u.Log.Warn("requirepass is ignored, because a user directive or aclfile defines the default user with other passwords or none")
	}
	for _, user := range list {
		u.put(user)
	}
	if list != nil {
		u.configuredUsers.Store(&startupUsers{users: list})
	} else if password != "" {
		u.SetLocalPassword(password)
	}
	return nil
}

// SetLocalPassword sets or removes the default user's password on this node, until the group has
// users.
func (u *Users) SetLocalPassword(password string) { u.setLocalPassword(password, false) }

func (u *Users) setLocalPassword(password string, keepExisting bool) {
	if u.Shared() {
		return
	}
	u.put(requirePassword(acl.NewDefault(), password))
	u.OnUsersChanged(nil)
	if u.configuredUsers.Store(nil); password != "" {
		u.configuredUsers.Store(&startupUsers{password: password, keepExisting: keepExisting})
	}
}

// AdoptPassword is called on a node that joins a group, or restarts in one. It keeps the node from
// serving clients without a password before it has the group's users. Until then clients need the
// password in masterauth, which is in the node's own configuration, so its operator knows it.
func (u *Users) AdoptPassword() {
	password := u.Conf.String("masterauth")
	if u.configuredUsers.Load() != nil || password == "" {
		return
	}
	if user := u.Conf.String("masteruser"); user != "" && user != acl.Default {
		u.Log.Warn("The cluster asks for a password, and this node serves clients without one until it has the cluster's users: set " +
			"requirepass")
		return
	}
	u.Log.Warn("requirepass is not set, and the members authenticate with a password: clients of this node need it, too",
		"directive", "masterauth")
	u.setLocalPassword(password, true)
}

// requirePassword changes u as requirepass does, and returns it.
func requirePassword(u *acl.User, password string) *acl.User {
	u.NoPass, u.Passwords = password == "", nil
	if password != "" {
		u.Passwords = []string{acl.HashPassword([]byte(password))}
	}
	return u
}

// configured returns the users of user lines or aclfile. It returns nil if there are none, or only
// the usual default user that CONFIG REWRITE leaves in every file of Redis.
func (u *Users) configured() (list []*acl.User, err error) {
	lines, path := u.Conf.Users(), u.File()
	rules := u.Rules()
	switch {
	case path != "" && len(lines) > 0:
		return nil, errors.New("Configuring Redoubt with users defined in the configuration file and at the same setting an ACL file " +
			"path is invalid. " +
			"This setup is very likely to lead to configuration errors and security holes, please define either an ACL file or declare " +
			"users directly in the configuration file, but not both.")
	case path != "":
		if list, err = u.ReadFile(); err != nil {
			return nil, fmt.Errorf("Aborting Redoubt startup because of ACL errors: %w", err)
		}
		if list == nil {
			list = []*acl.User{}
		}
		return list, nil
	}
	for _, words := range lines {
		if !acl.ValidName(words[0]) {
			return nil, fmt.Errorf("Error in user declaration '%s': Spaces not allowed in ACL usernames. Write the name and the rules "+
				"as words of their own: --user ada on '>password'", words[0])
		}
		if slices.ContainsFunc(list, func(user *acl.User) bool { return user.Name == words[0] }) {
			return nil, fmt.Errorf("Error in user declaration '%s': Duplicate user found. A user can only be defined once in config files",
				words[0])
		}
		user, err := rules.Set(rules.NewUser(words[0]), words[1:])
		if err != nil {
			return nil, fmt.Errorf("Error in the declaration of the user '%s': %w", words[0], err)
		}
		list = append(list, user)
	}
	if len(list) == 1 && list[0].Name == acl.Default && u.Commands.Rights(list[0]) == nil && list[0].Open() {
		return nil, nil
	}
	return list, nil
}

// File returns the path of the file of users, or "". A relative one is in the data directory, as
// with Redis.
func (u *Users) File() string {
	path := u.Conf.String("aclfile")
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(u.Conf.String("dir"), path)
}

// ReadFile returns the users of that file.
func (u *Users) ReadFile() ([]*acl.User, error) {
	path := u.File()
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("Error loading ACLs, opening file '%s': %w", path, errors.Unwrap(err))
	}
	return u.Rules().ReadFile(path, string(text))
}

// ImportIntoGroup proposes this node's configured users to the group, if all members support users
// by now and the group has not seen them yet.
func (u *Users) ImportIntoGroup() error {
	g := u.configuredUsers.Load()
	if g == nil || !u.GroupSupportsUsers() {
		return nil
	}
	changed, superseded := false, false
	err := u.Change(func(now AppliedUsers) ([]keyspace.User, error) {
		changes := now.changesBy(g)
		if slices.Contains(strings.Fields(now.space.UserLine(seenLine)), g.hash()) {
			superseded = !g.keepExisting && now.differsFrom(changes)
			return nil, nil
		}
		if changed = len(changes) > 0; changed && g.keepExisting && now.space.UsersSerial() > 0 {
			u.Log.Warn("This node was given other users or another password than its cluster has. Those of the cluster count: ACL LOAD, " +
				"ACL SETUSER and CONFIG SET requirepass change them for all members")
			changes, changed = nil, false
		}
		return append(changes, now.recordSeen(g.hash())), nil
	})
	if err != nil {
		return fmt.Errorf("hand the users of the configuration to the cluster: %w", err)
	}
	if changed {
		u.Log.Info("The users of this node's configuration are those of the whole cluster now")
	}
	if superseded {
		u.Log.Warn("The password or the users in this node's configuration are not in force: the group has had them before, and they " +
			"were changed since. To go back to them, use CONFIG SET requirepass, ACL SETUSER or ACL LOAD")
	}
	u.configuredUsers.CompareAndSwap(g, nil)
	u.ReadState(func(space *keyspace.Space) { // until now, configured users stood in for some of the group's
		list, _ := space.Users()
		u.Update(list, true)
	})
	return nil
}

// differsFrom reports whether changes would do more than drop redundant rules.
func (a AppliedUsers) differsFrom(changes []keyspace.User) bool {
	return slices.ContainsFunc(changes, func(change keyspace.User) bool {
		current := a.User(change.Name)
		if current == nil || change.ACLLine == "" {
			return true
		}
		reduced, err := a.Rules.Set(a.Rules.NewUser(current.Name), current.Words()[1:])
		return err != nil || Line(reduced).ACLLine != change.ACLLine
	})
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
	read := slices.Clone(list)
	for i, u := range list {
		if reduced, err := a.Rules.Set(a.Rules.NewUser(u.Name), u.Words()[1:]); err == nil {
			read[i] = reduced
		}
	}
	return a.Seen(read)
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
