package snapshot

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/protobuf/proto"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/textfile"
	"github.com/redoubt-db/redoubt/keyspace"
)

// This file converts etcd's users and roles to ACL users. No user gets access to a key that it did
// not have in etcd: a permission that no pattern can express is left out, with a warning.

const (
	root = "root" // the user and the role that may do everything

	bcryptBytesMax = 72 // bcrypt ignores the rest of a password
)

// ParsePasswords reads lines of the form user:password.
func ParsePasswords(text string) (map[string]string, error) {
	passwords := map[string]string{}
	text, err := textfile.Decode(text)
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(text, "\n") {
		name, password, ok := strings.Cut(line, ":")
		if ok {
			passwords[name] = password
		} else if strings.TrimSpace(line) != "" {
			return nil, fmt.Errorf("line %d is not of the form user:password", i+1)
		}
	}
	return passwords, nil
}

func (im *Import) readUsers(tx *bbolt.Tx) (users []keyspace.User, err error) {
	roles := map[string][]*authpb.Permission{}
	err = forEach(tx, rolesBucket, func(name, v []byte) error {
		var role authpb.Role
		if proto.Unmarshal(v, &role) != nil {
			return fmt.Errorf("%w: role %q cannot be read", ErrDamaged, name)
		}
		roles[string(name)] = role.KeyPermission
		return nil
	})
	if err != nil {
		return nil, err
	}
	auth := tx.Bucket([]byte(authBucket))
	enabled := auth != nil && bytes.Equal(auth.Get([]byte(authEnabled)), []byte{1})
	defaultUser := acl.NewDefault()
	hasAdmin := false
	unknown := maps.Clone(im.PasswordsByUser)
	if enabled {
		defaultUser = &acl.User{Name: acl.Default, Selectors: []acl.Selector{{Commands: []string{"-@all"}}}}
	}
	err = forEach(tx, usersBucket, func(name, v []byte) error {
		var from authpb.User
		if proto.Unmarshal(v, &from) != nil {
			return fmt.Errorf("%w: user %q cannot be read", ErrDamaged, name)
		}
		if delete(unknown, string(name)); !acl.ValidName(string(name)) || string(name) == acl.Default {
			im.warn("user %q is not imported: the name is reserved, or contains white space", name)
			return nil
		}
		user, err := im.convertUser(string(name), &from, roles)
		if err != nil {
			return err
		}
		hasAdmin = hasAdmin || slices.Contains(from.Roles, root) && len(user.Passwords) > 0
		users = append(users, keyspace.User{Name: user.Name, ACLLine: user.String()})
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case enabled && !hasAdmin:
		return nil, fmt.Errorf("etcd requires a login, and its password hashes cannot be converted; " +
			"give --passwords a file of lines user:password, with at least one user that has the role root")
	}
	for _, name := range slices.Sorted(maps.Keys(unknown)) {
		im.warn("a password was given for %q, which is not a user of etcd", name)
	}
	im.UserCount = len(users)
	if len(users) == 0 {
		return nil, nil
	}
	return append(users, keyspace.User{Name: acl.Default, ACLLine: defaultUser.String()}), nil
}

func (im *Import) convertUser(name string, from *authpb.User, roles map[string][]*authpb.Permission) (*acl.User, error) {
	user := &acl.User{Name: name, On: true}
	switch password, given := im.PasswordsByUser[name]; {
	case !given && from.Options.GetNoPassword():
		im.warn("user %q logged in with a certificate; set tls-auth-clients-user CN, or give it a password with ACL SETUSER", name)
	case !given:
		im.warn("user %q cannot log in until ACL SETUSER gives it a password", name)
	case !from.Options.GetNoPassword() &&
		bcrypt.CompareHashAndPassword(from.Password, []byte(password[:min(len(password), bcryptBytesMax)])) != nil:
		return nil, fmt.Errorf("the password given for user %q is not the one that it has in etcd", name)
	default:
		user.Passwords = []string{acl.HashPassword([]byte(password))}
	}
	if slices.Contains(from.Roles, root) {
		user.Selectors = acl.NewDefault().Selectors
		return user, nil
	}
	var grants []keyPermission
	for _, role := range from.Roles {
		for _, p := range roles[role] {
			g, ok := grantOf(p)
			if !ok {
				im.warn("user %q loses the range from %q to %q of role %q: only single keys and prefixes can be expressed", name, p.Key,
					p.RangeEnd, role)
				continue
			}
			if grants = append(grants, g); g.isPrefix && strings.ContainsAny(g.key, `\*?[`) {
				im.warn("user %q can use the keys under %q only one by one: a range needs a prefix without \\, *, ? and [", name, g.key)
			}
		}
	}
	user.Selectors = []acl.Selector{{Commands: []string{"-@all", "+get", "+set", "+del", "+revision", "+lease"}, Keys: patternsOf(grants)}}
	return user, nil
}

// keyPermission is a permission on one key or on a prefix.
type keyPermission struct {
	key      string
	isPrefix bool
	access   acl.Access
}

func grantOf(p *authpb.Permission) (g keyPermission, ok bool) {
	g.key = string(p.Key)
	g.access = map[authpb.Permission_Type]acl.Access{
		authpb.Permission_READ: acl.ReadKey, authpb.Permission_WRITE: acl.WriteKey, authpb.Permission_READWRITE: acl.ReadKey | acl.WriteKey,
	}[p.PermType]
	switch end := string(p.RangeEnd); {
	case end == "":
	case end == "\x00" && (g.key == "" || g.key == "\x00"):
		g.key, g.isPrefix = "", true
	case end == prefixEnd(p.Key):
		g.isPrefix = true
	default:
		return g, false
	}
	return g, g.access != 0
}

// prefixEnd returns the first key after all that have a prefix, or a zero byte if there is none.
func prefixEnd(prefix []byte) string {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return string(prefix[:i]) + string([]byte{prefix[i] + 1})
		}
	}
	return "\x00"
}

func (p keyPermission) covers(other keyPermission) bool {
	return p.isPrefix && strings.HasPrefix(other.key, p.key) || p.key == other.key && !other.isPrefix
}

// patternsOf merges grants. A write that returns the previous value needs a single pattern that
// allows both, so each pattern also gets the access of those that cover it.
func patternsOf(grants []keyPermission) (patterns []acl.KeyPattern) {
	escape := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)
	for _, g := range grants {
		var own, inherited acl.Access
		for _, other := range grants {
			if other.covers(g) && g.covers(other) {
				own |= other.access
			} else if other.covers(g) {
				inherited |= other.access
			}
		}
		p := acl.KeyPattern{Pattern: escape.Replace(g.key), Access: own | inherited}
		if g.isPrefix {
			p.Pattern += "*"
		}
		if p.Access != inherited && !slices.Contains(patterns, p) {
			patterns = append(patterns, p)
		}
	}
	return patterns
}
