package accounts

import "github.com/redoubt-db/redoubt/acl"

// This file has the password that a node asks for until it has the users of its group.

// SetLocalPassword sets or removes the default user's password on this node, until the group has
// users.
func (u *Users) SetLocalPassword(password string) { u.setLocalPassword(password, false) }

func (u *Users) setLocalPassword(password string, isFromJoinLogin bool) {
	if u.Shared() {
		return
	}
	u.put(requirePassword(acl.NewDefault(), password))
	u.OnUsersChanged(nil)
	if u.configuredUsers.Store(nil); password != "" {
		u.configuredUsers.Store(&configuration{source: source{password: password}, isFromJoinLogin: isFromJoinLogin})
	}
}

// AdoptPassword is called on a node that joins a group, or restarts in one. It keeps the node from
// serving clients without a password before it has the group's users. Until then clients need the
// password in masterauth, which is in the node's own configuration, so its operator knows it.
func (u *Users) AdoptPassword() {
	login := u.Conf.View().JoinLogin()
	password := login.Password
	u.groupMayNeedLogin.Store(password != "" || u.Conf.String("tls-auth-clients-user") != "off")
	if u.configuredUsers.Load() != nil || password == "" {
		return
	}
	if login.User != "" && login.User != acl.Default {
		return // it is not the password of the default user: see GroupMayNeedLogin
	}
	u.Log.Warn("requirepass is not set, and the members authenticate with a password: clients of this node need it, too",
		"directive", login.PasswordDirective)
	u.setLocalPassword(password, true)
}

// GroupMayNeedLogin reports whether this node has started with a way to log in to its group. Its
// default user may then be open only because the log is not applied yet. Having some of the group's
// users proves nothing, since a later entry may set the password.
func (u *Users) GroupMayNeedLogin() bool { return u.groupMayNeedLogin.Load() }

// requirePassword changes u as requirepass does, and returns it.
func requirePassword(u *acl.User, password string) *acl.User {
	u.NoPass, u.Passwords = password == "", nil
	if password != "" {
		u.Passwords = []string{acl.HashPassword([]byte(password))}
	}
	return u
}
