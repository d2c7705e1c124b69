package accounts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/textfile"
)

// A configuration defines users with user lines, aclfile or requirepass. This file reads them, and
// import.go decides whether the group takes them.

// startupUsers is the users or the password that this node was started with.
type startupUsers struct {
	users        []*acl.User // all of them; nil if only a password was given
	password     string      // requirepass
	keepExisting bool        // do not change the group's existing users: the password is masterauth, see AdoptPassword

	// How the configuration says it.
	definesDefault    bool   // otherwise the default user in users comes from requirepass
	closesDefault     bool   // it defines an open default user, to which requirepass applies all the same
	hasClearPasswords bool   // in its users, which a member would have written as hashes
	hasOnlyPassword   bool   // no user line and no aclfile, one of which a rewritten configuration has
	textHash          string // of its user lines or aclfile

	// Other hashes under which seenLine may list the same configuration.
	readHashes    []string // by the startup of any release
	commandHashes []string // by ACL LOAD or CONFIG SET, if requirepass supplies the default user
}

// hash is equal for two startups with the same users and password.
func (u *startupUsers) hash() string {
	if u == nil || u.users == nil && u.password == "" {
		return noUsersHash
	}
	if u.users == nil {
		return passwordHash(u.password)
	}
	return hashOf(u.users)
}

// usersHash is hash without the effect of requirepass.
func (u *startupUsers) usersHash() string {
	if u.closesDefault {
		return u.readHashes[len(u.readHashes)-1]
	}
	if u.definesDefault {
		return u.hash()
	}
	return hashOf(withDefault(withoutDefault(u.users), ""))
}

func (u *startupUsers) usesPassword() bool {
	return u != nil && u.password != "" && !u.ignoresPassword()
}

func (u *startupUsers) ignoresPassword() bool { return u.definesDefault && !u.closesDefault }

// passwordValue is what a Record has for requirepass.
func (u *startupUsers) passwordValue() string {
	if u.ignoresPassword() {
		return passwordHash(u.password) + ignoredSuffix
	}
	return passwordHash(u.password)
}

func shortHash(text string) string { return acl.HashPassword([]byte(text))[:seenHashSize] }

func passwordHash(password string) string {
	return shortHash("requirepass " + acl.HashPassword([]byte(password)))
}

func hashOf(list []*acl.User) string {
	var lines []string
	for _, u := range list {
		lines = append(lines, u.String())
	}
	slices.Sort(lines)
	return shortHash(strings.Join(lines, "\n"))
}

// source is the part of a configuration that defines users.
type source struct {
	aclFile     string     // the content of aclfile
	lines       [][]string // the arguments of the user directives
	password    string     // requirepass
	allChannels bool       // acl-pubsub-default
}

// LoadConfigured reads the configuration. Until the group has users, this node uses the configured
// ones.
func (u *Users) LoadConfigured() (err error) {
	src := source{lines: u.Conf.Users(), password: u.Conf.String("requirepass"), allChannels: u.Rules().Channels}
	if u.File() != "" && len(src.lines) == 0 {
		if src.aclFile, err = readFile(u.File()); err != nil {
			return fmt.Errorf(aclErrors, err)
		}
	}
	g, err := u.parse(src)
	if u.files.source = src; g == nil {
		return err
	}
	for _, user := range g.users {
		if u.put(user); user.Name == acl.Default && src.password != "" && !user.Admits([]byte(src.password)) {
			u.Log.Warn("requirepass is ignored, because a user line or aclfile turns the default user off, or gives it other passwords")
		}
	}
	if g.users == nil {
		u.SetLocalPassword(g.password)
	}
	u.configuredUsers.Store(g)
	u.writtenUsers.Store(g)
	return nil
}

const aclErrors = "Aborting Redoubt startup because of ACL errors: %w"

// parse returns what a startup makes of a source, or nil if that defines no users.
func (u *Users) parse(src source) (*startupUsers, error) {
	g := &startupUsers{password: src.password, hasOnlyPassword: u.File() == "" && len(src.lines) == 0,
		textHash: shortHash(fmt.Sprintf("%q %q", src.aclFile, src.lines)), hasClearPasswords: src.hasClearPasswords()}
	earlier := u.Commands.WithHistoryInRead()
	for _, rules := range []acl.Rules{ // releases differ in the rules that they drop as redundant
		{Commands: earlier, Channels: src.allChannels},                    // before 0.6.0
		{Commands: earlier, Channels: src.allChannels, KeepWithTxn: true}, // before 0.13.0
		{Commands: u.Commands, Channels: src.allChannels, KeepWithTxn: true},
	} {
		list, err := u.configured(src, rules)
		if err != nil {
			return nil, err
		}
		if g.users = list; list == nil {
			continue
		}
		g.users = withDefault(list, src.password)
		g.readHashes = append(g.readHashes, hashOf(g.users))
		if g.definesDefault = len(g.users) == len(list); !g.definesDefault {
			g.commandHashes = append(g.commandHashes, g.usersHash(), passwordHash(src.password))
		}
	}
	if g.users == nil && src.password == "" {
		return nil, nil
	}
	for _, user := range g.users {
		if user.Name == acl.Default && user.Open() && src.password != "" {
			g.closesDefault = true
			requirePassword(user, src.password)
		}
	}
	return g, nil
}

func (src source) hasClearPasswords() bool {
	isClear := func(word string) bool { return strings.HasPrefix(word, ">") }
	text, _ := textfile.Decode(src.aclFile) // ReadFile reports the error
	for line := range strings.Lines(text) {
		unquoted, _, _ := strings.Cut(line, `"`)
		if words := strings.Fields(unquoted); len(words) > 2 && words[0] == "user" && slices.ContainsFunc(words[2:], isClear) {
			return true
		}
	}
	return slices.ContainsFunc(src.lines, func(words []string) bool { return slices.ContainsFunc(words[1:], isClear) })
}

func withoutDefault(list []*acl.User) []*acl.User {
	return slices.DeleteFunc(slices.Clone(list), func(user *acl.User) bool { return user.Name == acl.Default })
}

// withDefault adds the default user to a list that lacks it.
func withDefault(list []*acl.User, password string) []*acl.User {
	if slices.ContainsFunc(list, func(user *acl.User) bool { return user.Name == acl.Default }) {
		return list
	}
	return append(slices.Clip(list), requirePassword(acl.NewDefault(), password))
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

// configured returns the users of user lines or aclfile. It returns nil if there are none, or only
// the usual default user that CONFIG REWRITE leaves in every file of Redis.
func (u *Users) configured(src source, rules acl.Rules) (list []*acl.User, err error) {
	lines, path := src.lines, u.File()
	switch {
	case path != "" && len(lines) > 0:
		return nil, errors.New("Configuring Redoubt with users defined in the configuration file and at the same setting an ACL file " +
			"path is invalid. " +
			"This setup is very likely to lead to configuration errors and security holes, please define either an ACL file or declare " +
			"users directly in the configuration file, but not both.")
	case path != "":
		if list, err = rules.ReadFile(path, src.aclFile); err != nil {
			return nil, fmt.Errorf(aclErrors, err)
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

func readFile(path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("Error loading ACLs, opening file '%s': %w", path, errors.Unwrap(err))
	}
	return string(text), nil
}
