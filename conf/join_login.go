package conf

// JoinLogin is how a node logs in at the client port of another member before it has the group's
// key.
type JoinLogin struct {
	User, Password                   string // "" is the default user, and no password
	UserDirective, PasswordDirective string // where they are set, for messages
}

// JoinLogin returns join-user and join-password, or masteruser and masterauth if neither is set.
// The pairs never mix, since a migration with REPLICAOF changes the second.
func (v *View) JoinLogin() JoinLogin {
	user, password := "join-user", "join-password"
	if v.String(user) == "" && v.String(password) == "" {
		user, password = "masteruser", "masterauth"
	}
	return JoinLogin{User: v.String(user), Password: v.String(password), UserDirective: user, PasswordDirective: password}
}
