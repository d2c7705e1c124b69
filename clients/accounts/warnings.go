package accounts

import "strings"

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
	written := u.writtenUsers.Load()
	warning := u.notInForce(written)
	if warning == "" && u.keepsRemoved(written) {
		return "The password or the users were removed from this node's configuration, but the group keeps them. CONFIG SET " +
			"requirepass and ACL DELUSER remove them, and CONFIG REWRITE writes them to the file"
	}
	return warning
}

// notInForce says how to apply what the configuration has and the group lacks.
func (u *Users) notInForce(written *startupUsers) string {
	if written == nil {
		return ""
	}
	var remedies []string
	if written.usesPassword() && (u.Default().NoPass || !u.Default().Admits([]byte(written.password))) {
		remedies = append(remedies, "To apply requirepass, run CONFIG SET requirepass.")
	}
	inFile, all := written.users, u.All()
	if !written.definesDefault {
		inFile, all = withoutDefault(inFile), withoutDefault(all)
	}
	switch {
	case written.users == nil || hashOf(asRead(u.Rules(), inFile)) == hashOf(asRead(u.Rules(), all)):
	case u.File() != "":
		remedies = append(remedies, "To apply aclfile, run ACL LOAD on this member, which deletes all other users.")
	default:
		remedies = append(remedies, "To apply the user lines, make their changes with ACL SETUSER and ACL DELUSER.")
	}
	if len(remedies) == 0 {
		return ""
	}
	saveCommand := "CONFIG REWRITE"
	if u.File() != "" {
		saveCommand = "ACL SAVE"
	}
	return "The password or the users in this node's configuration (requirepass, user, aclfile) are not in force, since a start " +
		"applies only new edits, and in a group nothing that a command has revoked. To keep the group's users, write them to the " +
		"file with " + saveCommand + ". " + strings.Join(remedies, " ")
}

// keepsRemoved reports whether the group still has users or a password that the configuration had
// at the last startup, and has lost altogether.
func (u *Users) keepsRemoved(written *startupUsers) bool {
	last := u.startup.Last
	if written == nil {
		return last.Hash != "" && last.Hash != noUsersHash && (len(u.All()) > 1 || !u.NeedsNoPassword())
	}
	users, password := last.settings()
	if written.users == nil && users.Value != "" && users.Value != written.textHash && len(u.All()) > 1 {
		return true
	}
	return !written.definesDefault && written.password == "" && password.Value != "" && password.Value != written.passwordValue() &&
		!u.NeedsNoPassword()
}
