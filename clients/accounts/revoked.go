package accounts

import (
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/edits"
	"github.com/redoubt-db/redoubt/keyspace"
)

// A file can be an edit and out of date at once: it may have followed one change of a password, and
// not yet the next. So the group remembers the credentials that commands have revoked, and a
// startup leaves them out. A credential is a user that is on, with one of its passwords or with
// nopass.

// revokedMax is the length of a list of credentials, after which the oldest is forgotten. A command
// that changes the list writes all of it: up to 17 KB.
const revokedMax = 1000

// revokedLineOf keeps the default user's list apart, so that short-lived users cannot displace it.
func revokedLineOf(user string) string {
	if user == acl.Default {
		return keyspace.RevokedPrefix + "-default"
	}
	return keyspace.RevokedPrefix
}

// credential takes "" as the hash of nopass.
func credential(user, passwordHash string) string { return edits.Digest(user + " " + passwordHash) }

// credentialsOf accepts nil.
func credentialsOf(u *acl.User) (list []string) {
	switch {
	case u == nil || !u.On:
		return nil
	case u.NoPass:
		return []string{credential(u.Name, "")}
	}
	for _, hash := range u.Passwords {
		list = append(list, credential(u.Name, hash))
	}
	return list
}

// userAfter returns nil for a removal, and for the server's own lines.
func userAfter(change keyspace.User) *acl.User {
	if u, err := acl.ParseUser(change.ACLLine); err == nil && !strings.HasPrefix(change.Name, " ") {
		return u
	}
	return nil
}

// recordRevocations returns the lines that bring the lists up to date with some changes. What a
// startup removes is not listed, so that an edit can be rolled back.
func (a AppliedUsers) recordRevocations(changes []keyspace.User, isCommand bool) (lines []keyspace.User) {
	lost, isValid := map[string][]string{}, map[string]bool{}
	for _, c := range changes {
		for _, valid := range credentialsOf(userAfter(c)) {
			isValid[valid] = true
		}
		if line := revokedLineOf(c.Name); isCommand {
			lost[line] = append(lost[line], credentialsOf(a.User(c.Name))...)
		}
	}
	for _, line := range []string{revokedLineOf(""), revokedLineOf(acl.Default)} {
		old := a.space.UserLine(line)
		list := slices.DeleteFunc(append(strings.Fields(old), lost[line]...), func(c string) bool { return isValid[c] })
		if text := strings.Join(list[max(0, len(list)-revokedMax):], " "); text != old {
			lines = append(lines, keyspace.User{Name: line, ACLLine: text})
		}
	}
	return lines
}

// listedCredentials returns the content of both lists.
func (a AppliedUsers) listedCredentials() []string {
	return strings.Fields(a.space.UserLine(revokedLineOf("")) + " " + a.space.UserLine(revokedLineOf(acl.Default)))
}

// withoutRevoked returns an edited user without the revoked credentials that the current one lacks.
// The rest still applies, since it may revoke others. A user who is left without any keeps those
// that the group has, or stays deleted.
func withoutRevoked(edited acl.User, current *acl.User, revoked []string) *acl.User {
	isRevoked := func(hash string) bool {
		return slices.Contains(revoked, credential(edited.Name, hash)) && !AdmitsHash(current, hash)
	}
	if !edited.On || !(edited.NoPass && isRevoked("") || slices.ContainsFunc(edited.Passwords, isRevoked)) {
		return &edited
	}
	if edited.Passwords = slices.DeleteFunc(slices.Clone(edited.Passwords), isRevoked); len(edited.Passwords) > 0 {
		return &edited
	}
	return withLoginOf(edited, current)
}

// withLoginOf returns a user with the state and the passwords of another, or nil for nil.
func withLoginOf(user acl.User, other *acl.User) *acl.User {
	if other == nil {
		return nil
	}
	user.On, user.NoPass, user.Passwords = other.On, other.NoPass, other.Passwords
	return &user
}

func hasSameLogin(a, b *acl.User) bool {
	return a.On == b.On && a.NoPass == b.NoPass &&
		slices.Equal(slices.Sorted(slices.Values(a.Passwords)), slices.Sorted(slices.Values(b.Passwords)))
}

// AdmitsHash is acl.User.Admits for the hash of a password. Its time depends on the hash, so that
// must not be a client's guess. u may be nil.
func AdmitsHash(u *acl.User, hash string) bool {
	return u != nil && u.On && (u.NoPass || hash == CertificateHash || slices.Contains(u.Passwords, hash))
}
