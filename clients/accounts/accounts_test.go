package accounts

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
)

// TestUpdate gives a node the lines of the group's users, one request after the other. Sessions are
// reviewed after each change, since it may revoke the password of an unconfirmed login.
func TestUpdate(t *testing.T) {
	reviews := [][]string{}
	u := New(Options{Conf: conf.Default(), Log: slog.New(slog.DiscardHandler), Commands: acl.NewCommands(nil), OnUsersChanged: func(
		names []string,
	) {
		reviews = append(reviews, names)
	}})
	app := u.Find("app")
	for i, step := range []struct {
		name, line string
		users      []string
		review     [][]string
	}{
		{"app", "app on nopass ~* &* +@all", []string{"app", "default"}, [][]string{nil}},
		{"app", "app on nopass ~* resetchannels +@all", []string{"app", "default"}, [][]string{{"app"}}},
		{"app", "app on nopass ~* resetchannels +@all", []string{"app", "default"}, [][]string{nil}}, // its clients keep their caches
		{"app", "app on >added ~* resetchannels +@all", []string{"app", "default"}, [][]string{nil}},
		{"app", "app on >added ~* resetchannels resetdbs +@all", []string{"app", "default"}, [][]string{{"app"}}},
		{"other", "a line of a later version", []string{"app", "default", "other"}, [][]string{{"other"}}},
		{"default", "default off resetpass -@all", []string{"app", "default", "other"}, [][]string{{"default"}}},
		{"app", "", []string{"default", "other"}, [][]string{{"app"}}},
		{"default", "", []string{"default", "other"}, [][]string{nil}},
		{MembersUser, "key", []string{"default", "other"}, [][]string{nil}},
	} {
		reviews = nil
		u.Update([]keyspace.User{{Name: step.name, ACLLine: step.line}}, false)
		var users []string
		for _, user := range u.All() {
			users = append(users, user.Name)
		}
		if !slices.Equal(users, step.users) || !slices.EqualFunc(reviews, step.review, slices.Equal) {
			t.Errorf("step %d: users %v, reviews %v; want %v, %v", i, users, reviews, step.users, step.review)
		}
		if a := u.Find("app"); app == nil {
			app = a
		} else if a != nil && a != app {
			t.Errorf("step %d: the account of a user was replaced, and its sessions have the old one", i)
		}
	}
	if app.User() != nil || app.Rights() == nil {
		t.Error("a user that is gone may do something")
	}
	if u.InternalLogin(MembersUser, []byte("key")) == nil || u.InternalLogin(MembersUser, []byte("other")) != nil ||
		u.InternalLogin(MembersUser, nil) != nil || u.InternalLogin("app", []byte("key")) != nil {
		t.Error("the key of members does not decide who logs in as a member")
	}
	u.Update([]keyspace.User{{Name: "b", ACLLine: "b on"}}, true)
	if u.Find("other") != nil || u.Find("b") == nil {
		t.Error("a state that was opened leaves users that it does not have")
	}
}

// Parsing a file of many users under the store's lock would stop all clients.
func TestChangeIsBuiltWithoutLock(t *testing.T) {
	isLocked := false
	u := New(Options{Conf: conf.Default(), Commands: acl.NewCommands(nil), ReadState: func(f func(*keyspace.Space)) bool {
		isLocked = true
		f(&keyspace.Space{})
		isLocked = false
		return true
	}})
	if err := u.Change(func(AppliedUsers) ([]keyspace.User, error) {
		if isLocked {
			t.Error("the change is built under the lock")
		}
		return nil, nil
	}); err != nil {
		t.Error(err)
	}
}
