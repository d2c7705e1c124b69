package accounts

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// changeAttemptsMax is how often a change is attempted when other changes conflict with it. Each
// failed attempt means that some other change succeeded.
const changeAttemptsMax = 100

var (
	errBusy      = errors.New("the users change all the time; try again")
	errDatabases = errors.New("db= is in force when all members of the cluster are of a version that has it")
	errNoState   = errors.New("the state of this node is not open")
)

// AppliedUsers is the group's users as this node has applied them. A change starts from it.
type AppliedUsers struct {
	Rules acl.Rules
	space userLines
}

// User returns the user of a name, or nil. The server's own lines are not users.
func (a AppliedUsers) User(name string) *acl.User {
	if strings.HasPrefix(name, " ") {
		return nil
	}
	if u, err := acl.ParseUser(a.space.UserLine(name)); err == nil {
		return u
	}
	if name == acl.Default {
		return acl.NewDefault()
	}
	return nil
}

// Line returns a user as the state keeps it.
func Line(u *acl.User) keyspace.User { return keyspace.User{Name: u.Name, ACLLine: u.String()} }

// Replace returns the changes that make the group's users equal to a list. The server's own lines
// stay.
func (a AppliedUsers) Replace(list []*acl.User) (changes []keyspace.User) {
	next := map[string]bool{}
	for _, u := range list {
		next[u.Name] = true
		if a.space.UserLine(u.Name) != u.String() {
			changes = append(changes, Line(u))
		}
	}
	found, _ := a.space.Users()
	for _, u := range found {
		if !next[u.Name] && !strings.HasPrefix(u.Name, " ") {
			changes = append(changes, keyspace.User{Name: u.Name})
		}
	}
	return changes
}

// WithPassword returns the change by CONFIG SET requirepass, which gives the default user of the
// whole group another password.
func (a AppliedUsers) WithPassword(password string) ([]keyspace.User, error) {
	return []keyspace.User{Line(requirePassword(a.User(acl.Default), password))}, nil
}

// Change puts a command's change of users into the log. It returns when the change is in effect on
// this node, for all of its sessions. build may be called several times.
func (u *Users) Change(build func(now AppliedUsers) ([]keyspace.User, error)) error {
	return u.change(build, true)
}

func (u *Users) change(build func(now AppliedUsers) ([]keyspace.User, error), isCommand bool) error {
	for range changeAttemptsMax {
		now, hasDatabases := AppliedUsers{Rules: u.Rules()}, false
		if !u.ReadState(func(space *keyspace.Space) {
			now.space, hasDatabases = copyUserLines(space), space.UsersHaveDatabases()
		}) {
			return errNoState
		}
		changes, err := build(now)
		if err != nil {
			return err
		}
		if !hasDatabases && slices.ContainsFunc(changes, limitsDatabases) {
			return errDatabases
		}
		if isCommand && u.locksMembersOut(now, changes) {
			return errLocksMembersOut
		}
		if changes = append(changes, now.recordRevocations(changes, isCommand)...); len(changes) == 0 {
			return nil
		}
		request := [][]byte{[]byte(command.ChangeUsers), strconv.AppendUint(nil, now.space.UsersSerial(), 10)}
		for _, c := range changes {
			request = append(request, []byte(c.Name), []byte(c.ACLLine))
		}
		reply, err := u.Propose(request)
		if err != nil {
			return err
		}
		if reply != ":0" {
			u.AwaitSessionsClosed()
			return nil
		}
	}
	return errBusy
}

func limitsDatabases(line keyspace.User) bool {
	u, err := acl.ParseUser(line.ACLLine)
	return err == nil && u.LimitsDatabases()
}

// Rules returns this node's interpreter for ACL rules.
func (u *Users) Rules() acl.Rules {
	return acl.Rules{Commands: u.Commands, Channels: u.Conf.String("acl-pubsub-default") == "allchannels", KeepWithTxn: true}
}
