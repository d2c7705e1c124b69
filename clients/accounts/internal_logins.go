package accounts

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
)

// Members query each other on their client ports, as an internal user that may do nothing else. Its
// password is a key in the state, which only members have. So they keep working when the default
// user is disabled or has another password. A node that joins has no state yet, and logs in with
// masteruser and masterauth.

// Names of the server's internal logins. No client's user can have them.
const (
	MembersUser = " members"
	ConsoleUser = " console"
	ConsoleAs   = " console as " // precedes the name of a user who has logged in at the web console
)

const keyBytes = 32

// singleNodeLine exists while the members' key only signs the etcd tokens of a node that has never
// had other members. Otherwise the key shows that there have been some.
const singleNodeLine = " single-node"

func newMembers(c *acl.Commands) *Account {
	return newInternal(c, "(members)", "+raft|hello", "+raft|hash", "+raft|figures", "+info", "+slowlog|get", "+client|setname",
		"+hotkeys|collect", "+raft|member-call")
}

// newInternal returns an account that may run only some commands.
func newInternal(c *acl.Commands, name string, rules ...string) *Account {
	u := &acl.User{Name: name, Selectors: []acl.Selector{{Commands: append([]string{"-@all"}, rules...)}}}
	a := &Account{Name: u.Name}
	a.rights.Store(c.Rights(u))
	a.user.Store(u)
	return a
}

func randomKey() string {
	key := make([]byte, keyBytes)
	rand.Read(key) // never fails
	return hex.EncodeToString(key)
}

// InternalLogin returns the account for one of the server's own logins: another member or shard, or
// the web console. It returns nil for any other login.
func (u *Users) InternalLogin(user string, key []byte) *Account {
	want, a := "", (*Account)(nil)
	switch user {
	case MembersUser:
		if u.AdmitsTicket != nil && u.AdmitsTicket(key) {
			return u.returningAccount
		}
		want, a = u.MembersKey(), u.membersAccount
	case keyspace.ShardsUser:
		want, a = u.ShardsKey(), u.ShardsAccount
	case ConsoleUser:
		want, a = u.ConsolePassword, u.consoleAccount
	default:
		if name, ok := strings.CutPrefix(user, ConsoleAs); ok {
			want, a = u.ConsolePassword, u.Find(name)
		}
	}
	if want == "" || subtle.ConstantTimeCompare(key, []byte(want)) != 1 {
		return nil
	}
	return a
}

// IsMembers reports whether a is the account with which members log in.
func (u *Users) IsMembers(a *Account) bool { return a == u.membersAccount }

// MembersKey returns the password of members, or "" while they have none.
func (u *Users) MembersKey() string { return u.internalLine(MembersUser) }

// ShardsKey returns the password with which shards log in to each other, or "" if the group has
// never been a shard.
func (u *Users) ShardsKey() string { return u.internalLine(keyspace.ShardsUser) }

// Review is called once a second. It imports the users that could not be imported at startup,
// because not all members supported users. On the leader of several members, it also creates their
// key if there is none. The work blocks, so Review starts it with run.
func (u *Users) Review(leadsOthers bool, run func(func())) {
	u.review(leadsOthers && (u.MembersKey() == "" || u.internalLine(singleNodeLine) != ""), true, run)
}

// CreateKey tries once to create the members' key, if there is none, for the tokens of etcd
// clients. It blocks.
func (u *Users) CreateKey() { u.review(u.MembersKey() == "", false, func(work func()) { work() }) }

func (u *Users) review(makesKey, hasPeers bool, run func(func())) {
	if !u.GroupSupportsUsers() || u.configuredUsers.Load() == nil && !makesKey || !u.reviewRunning.CompareAndSwap(false, true) {
		return
	}
	run(func() {
		defer u.reviewRunning.Store(false)
		err := u.ImportIntoGroup()
		if err == nil && makesKey {
			err = u.Change(func(now AppliedUsers) ([]keyspace.User, error) { return now.withKey(hasPeers), nil })
		}
		if err != nil {
			u.Log.Warn("The group's users are not committed yet; this node will retry", "err", err)
		}
	})
}

// withKey returns the changes after which the members have a key. An existing one stays.
func (a AppliedUsers) withKey(hasPeers bool) (changes []keyspace.User) {
	if a.space.UserLine(MembersUser) == "" {
		if changes = append(changes, keyspace.User{Name: MembersUser, ACLLine: randomKey()}); !hasPeers {
			changes = append(changes, keyspace.User{Name: singleNodeLine, ACLLine: "yes"})
		}
	}
	if hasPeers && a.space.UserLine(singleNodeLine) != "" {
		changes = append(changes, keyspace.User{Name: singleNodeLine})
	}
	return changes
}
