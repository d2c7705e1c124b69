package accounts

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
)

// A removed machine has the passwords that all members share: the members' key, the shards' key and
// join-password. Replacing them would lock out the members that are behind, or have lost their
// disks. So from the first revocation of a certificate's key on, these passwords count only
// together with a certificate, which each machine has for itself.

// The server's own lines. Their prefix makes all shards share them.
const (
	revokedKeysLine = keyspace.RevokedPrefix + "-keys"       // sorted fingerprints: see tlsconf.Fingerprint
	tokenSaltLine   = keyspace.RevokedPrefix + "-token-salt" // changes with each revocation: see TokenKey
)

// revokedKeysMax bounds the line to 650 KB. No key is ever forgotten.
const revokedKeysMax = 10_000

// RevokedKeys returns the sorted fingerprints of the keys that the group has revoked.
func (u *Users) RevokedKeys() []string { return strings.Fields(u.internalLine(revokedKeysLine)) }

// HasRevoked reports whether the group has revoked all keys in a value of tls-revoked-keys.
func (u *Users) HasRevoked(value string) bool {
	revoked := u.RevokedKeys()
	return !slices.ContainsFunc(strings.Fields(value), func(key string) bool { return !slices.Contains(revoked, key) })
}

// RevokeKeys adds fingerprints to the group's list. It blocks, like Change.
func (u *Users) RevokeKeys(keys []string) error {
	return u.Change(func(now AppliedUsers) ([]keyspace.User, error) {
		old := strings.Fields(now.space.UserLine(revokedKeysLine))
		list := slices.Compact(slices.Sorted(slices.Values(slices.Concat(old, keys))))
		if len(list) == len(old) {
			return nil, nil
		}
		if len(list) > revokedKeysMax {
			return nil, fmt.Errorf("a group can revoke %d keys: replace its CA instead", revokedKeysMax)
		}
		return []keyspace.User{{Name: revokedKeysLine, ACLLine: strings.Join(list, " ")}, {Name: tokenSaltLine, ACLLine: randomKey()}}, nil
	})
}

// NeedsCertificate reports whether the password of an account counts only on a connection with a
// trusted certificate.
func (u *Users) NeedsCertificate(a *Account) bool {
	return u.IsForMembers(a) && u.MembersNeedCertificates()
}

// MembersNeedCertificates reports whether any key is revoked.
func (u *Users) MembersNeedCertificates() bool {
	view := u.Conf.View()
	return view.Bool("tls-cluster") && (u.internalLine(revokedKeysLine) != "" || view.String("tls-revoked-keys") != "")
}

// IsForMembers reports whether only nodes log in to an account. That is not assumed of masteruser,
// which replicas and operators may use too.
func (u *Users) IsForMembers(a *Account) bool {
	return a == u.membersAccount || a == u.returningAccount || a == u.ShardsAccount ||
		a.Name != acl.Default && a.Name != "" && a.Name == u.Conf.String("join-user")
}

// FindForPassword is Find for the ports at which members do not log in.
func (u *Users) FindForPassword(name string) *Account {
	if a := u.Find(name); a != nil && !u.NeedsCertificate(a) {
		return a
	}
	return nil
}

// TokenKey returns the key that signs the tokens of etcd clients, or "" if there is none yet. With
// the members' key alone, a copy of the state would be enough to sign one.
func (u *Users) TokenKey() string {
	if key := u.MembersKey(); key != "" {
		return key + u.internalLine(tokenSaltLine)
	}
	return ""
}
