// Package accounts makes the users of the group the accounts of a node.
//
// Users belong to the group: they are lines in its state, and a change of them travels through the log (change.go). Follow makes accounts of the lines, with rights that are quick
// to check. A session holds its account, so a change counts for all its sessions at once, and a command of a user without limits costs one comparison.
//
// While the group has no users, each node uses those of its own configuration. They are handed to the group once (given.go).
package accounts

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
)

// Account is a user as this node's sessions see it. Any goroutine may ask it.
type Account struct {
	Name   string
	rights atomic.Pointer[acl.Rights]
	user   atomic.Pointer[acl.User]
}

// Rights returns what the user may do; nil is everything.
func (a *Account) Rights() *acl.Rights { return a.rights.Load() }

// User returns the user, or nil once there is no such user any more.
func (a *Account) User() *acl.User { return a.user.Load() }

// Options are what Users need of the node around them.
type Options struct {
	Conf     *conf.Set
	Log      *slog.Logger
	Commands *acl.Commands
	// InForce tells whether all members know of users, so that the group can have them.
	InForce func() bool
	// Read calls f with the state, which stays as it is meanwhile. It is false without a state.
	Read func(f func(*keyspace.Space)) bool
	// Propose sends a request through the log. It returns the reply, which is one line.
	Propose func(request [][]byte) (string, error)
	// Changed is called when sessions may have to end: those of the users that are named, and those that have not authenticated
	// as any user. It must not block.
	Changed func(names []string)
	// Ended returns when the sessions that Changed has ended are closed.
	Ended func()
}

// Users are the accounts of a node. Any goroutine may ask them; changes come from one goroutine at a time.
type Users struct {
	Options
	Stranger   *Account // of a session that has not named its user yet, and has to
	Shards     *Account // of the nodes of other shards
	ConsoleKey string   // password of the web console, which has a session of its own on this node

	members, console *Account
	normal           atomic.Pointer[Account] // the default user's
	given            atomic.Pointer[given]   // what the configuration says, until the group has seen it
	reviewing        atomic.Bool             // Review is at work
	shared           atomic.Bool             // the list is the group's

	mu    sync.RWMutex        // held for a few instructions
	list  map[string]*Account // by name
	notes map[string]string   // the server's own lines, in the state beside the users
}

// New returns the users of a new group: the default user alone, without limits.
func New(o Options) *Users {
	u := &Users{Options: o, Stranger: &Account{}, ConsoleKey: randomKey(), Shards: newOwn(o.Commands, "(shards)", "+raft|shard-call"), members: newMembers(o.Commands), console: &Account{Name: "(console)"}, list: map[string]*Account{}, notes: map[string]string{}}
	u.Stranger.rights.Store(&acl.Rights{})
	u.console.user.Store(&acl.User{Name: u.console.Name})
	u.put(acl.NewDefault())
	return u
}

// put makes the account of a user, or brings it up to date.
func (u *Users) put(user *acl.User) {
	u.mu.Lock()
	defer u.mu.Unlock()
	a := u.list[user.Name]
	if a == nil {
		a = &Account{Name: user.Name}
		u.list[user.Name] = a
	}
	a.rights.Store(u.Commands.Rights(user))
	a.user.Store(user)
	if user.Name == acl.Default {
		u.normal.Store(a)
	}
}

// remove ends an account. Its sessions may do nothing any more, until they are closed.
func (u *Users) remove(name string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if a := u.list[name]; a != nil {
		a.rights.Store(&acl.Rights{})
		a.user.Store(nil)
		delete(u.list, name)
	}
}

// Find returns the account of a user, or nil.
func (u *Users) Find(name string) *Account {
	u.mu.RLock()
	defer u.mu.RUnlock()
	return u.list[name]
}

// All returns the users in order of their names.
func (u *Users) All() (list []*acl.User) {
	u.mu.RLock()
	defer u.mu.RUnlock()
	for _, name := range slices.Sorted(maps.Keys(u.list)) {
		list = append(list, u.list[name].User())
	}
	return list
}

// Normal returns the account of clients that name no user.
func (u *Users) Normal() *Account { return u.normal.Load() }

// Default returns the user of clients that name none.
func (u *Users) Default() *acl.User { return u.Normal().User() }

// Open tells whether clients need no password.
func (u *Users) Open() bool { return u.Default().Open() }

// Shared tells whether the users are the group's, and not those of this node's configuration.
func (u *Users) Shared() bool { return u.shared.Load() }

// Admits tells whether the arguments of AUTH are those of a user. Without arguments it tells whether clients need no password.
func (u *Users) Admits(args [][]byte) bool {
	if len(args) == 0 {
		return u.Open()
	}
	name := acl.Default
	if len(args) > 1 {
		name = string(args[0])
	}
	a := u.Find(name)
	return a != nil && a.User().Admits(args[len(args)-1])
}

func (u *Users) note(name string) string {
	u.mu.RLock()
	defer u.mu.RUnlock()
	return u.notes[name]
}

// Follow takes over changes from the state. Apply calls it with what a request has changed, with the store's lock held, and with all users when a state was opened. So a change
// counts here before the client that asked for it has its reply.
func (u *Users) Follow(changed []keyspace.User, all bool) {
	if all && len(changed) == 0 && !u.shared.Load() {
		return // a state without users: those of the configuration stay
	}
	wasOpen := u.Open()
	if u.shared.Store(true); all {
		changed = u.andGone(changed)
	}
	var concerned []string
	for _, c := range changed {
		switch {
		case strings.HasPrefix(c.Name, " "):
			u.mu.Lock()
			u.notes[c.Name] = c.Line
			u.mu.Unlock()
		case c.Line == "" && c.Name == acl.Default:
			if u.given.Load() == nil { // otherwise the default user of the configuration counts until the group has it
				u.put(acl.NewDefault())
			}
		case c.Line == "":
			u.remove(c.Name)
			concerned = append(concerned, c.Name)
		default:
			user, err := acl.ParseUser(c.Line)
			if err != nil {
				u.Log.Warn("A user's line is of a newer version, and the user may do nothing on this node", "user", c.Name, "err", err)
				user = &acl.User{Name: c.Name}
			}
			if u.put(user); u.Find(c.Name).Rights() != nil {
				concerned = append(concerned, c.Name)
			}
		}
	}
	if len(concerned) > 0 || u.Open() != wasOpen {
		u.Changed(concerned)
	}
}

// andGone adds the users that are not in the list any more.
func (u *Users) andGone(list []keyspace.User) []keyspace.User {
	there := map[string]bool{}
	for _, c := range list {
		there[c.Name] = true
	}
	u.mu.RLock()
	defer u.mu.RUnlock()
	for _, name := range slices.Sorted(maps.Keys(u.list)) {
		if !there[name] {
			list = append(list, keyspace.User{Name: name})
		}
	}
	return list
}
