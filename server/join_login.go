package server

import (
	"cmp"
	"fmt"

	"github.com/redoubt-db/redoubt/acl"
)

// joinLoginWarning returns a warning if the group would refuse this member's conf.JoinLogin.
// A member needs it only after it has lost its disk, when it is too late to notice.
// Each member has the group's users, so it asks no other one.
func (srv *Server) joinLoginWarning() string {
	if len(srv.group.AllMembers()) < 2 {
		return ""
	}
	problem := srv.joinLoginProblem()
	if problem == "" {
		return ""
	}
	login, loss := srv.conf.View().JoinLogin(), "the loss of its disk"
	if srv.isInMemory() { // the group then resumes under a new ID
		loss = "a restart of most members"
	}
	return fmt.Sprintf("%s, so this member could not join again after %s. Set %s, and %s if needed, to a user that "+
		"may run RAFT HELLO and RAFT ADD", problem, loss, login.PasswordDirective, login.UserDirective)
}

func (srv *Server) joinLoginProblem() string {
	view := srv.conf.View()
	login := view.JoinLogin()
	name, password := cmp.Or(login.User, acl.Default), login.Password
	switch isOpen := srv.users.Admits(nil); {
	case password == "" && view.Bool("tls-cluster") && view.String("tls-auth-clients-user") != "off":
		return "" // its certificate may log it in
	case password == "" && !isOpen:
		return login.PasswordDirective + " is not set, and the group needs a password"
	case password == "":
		name = acl.Default
	case login.User == "" && isOpen:
		return login.PasswordDirective + " is set, but the user default has no password"
	case !srv.users.Admits([][]byte{[]byte(name), []byte(password)}):
		return fmt.Sprintf("%s is not a password of the user %q", login.PasswordDirective, name)
	}
	account := srv.users.Find(name)
	if account == nil { // it was just deleted
		return ""
	}
	for _, command := range []string{"raft|hello", "raft|add"} {
		if srv.lacksRaftPermission(account.Rights(), command) {
			return fmt.Sprintf("The user %q lacks the permission %s", name, command)
		}
	}
	return ""
}

// lacksRaftPermission takes a subcommand of RAFT, such as "raft|add". nil rights allow everything.
func (srv *Server) lacksRaftPermission(rights *acl.Rights, command string) bool {
	id, _ := srv.users.Commands.ID(command)
	return rights != nil && rights.Judge(id, [][]byte{[]byte("RAFT")}, nil).Missing != acl.Nothing
}
