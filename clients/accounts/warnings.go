package accounts

// setWritten records that this node's configuration defines these users now.
func (u *Users) setWritten(g *startupUsers) {
	u.writtenUsers.Store(g)
	u.warningIsCurrent.Store(false)
}

// Warning says that the users in force differ from this node's configuration, or returns "". One
// goroutine at a time may call it, after Start.
func (u *Users) Warning() string {
	if u.Shared() && !u.warningIsCurrent.Swap(true) { // the comparison takes long with many users
		u.warning = u.compareWithWritten()
	}
	return u.warning
}

func (u *Users) compareWithWritten() string {
	const remedy = " CONFIG REWRITE or ACL SAVE writes the group's users to the file. CONFIG SET requirepass, ACL SETUSER and " +
		"ACL LOAD change them"
	written, all := u.writtenUsers.Load(), u.All()
	switch {
	case written == nil:
		if last := u.startup.Last.Hash; last != "" && last != noUsersHash && (len(all) > 1 || !u.NeedsNoPassword()) {
			return "The password or the users were removed from this node's configuration, but the group keeps them." + remedy
		}
	case written.users == nil && (u.Default().NoPass || !u.Default().Admits([]byte(written.password))),
		written.users != nil && hashOf(asRead(u.Rules(), written.users)) != hashOf(asRead(u.Rules(), all)):
		return "The password or the users in this node's configuration (requirepass, user, aclfile) are not in force." + remedy
	}
	return ""
}
