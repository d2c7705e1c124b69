package accounts

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

func TestAmbiguousUsersPreventStartup(t *testing.T) {
	for text, want := range map[string]string{
		"user ada on\naclfile users.acl": "but not both",
		"user ada off\nuser ada on":      "Duplicate user",
		`user "ada on" nopass`:           "Spaces not allowed",
		"user ada on unknown-rule":       "declaration of the user 'ada'",
	} {
		set, _, err := conf.Load([]string{"-"}, strings.NewReader(text))
		if err == nil {
			err = New(Options{Conf: set, Log: slog.New(slog.DiscardHandler), Commands: acl.NewCommands(nil)}).LoadConfigured()
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// loadUsers returns the users of a node with this configuration, whose proposals fail.
func loadUsers(t *testing.T, text string, space *keyspace.Space) *Users {
	set, _, err := conf.Load([]string{"-"}, strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	u := New(Options{
		Conf: set, Log: slog.New(slog.DiscardHandler), Commands: command.NewTable(command.Families()...).ACL(),
		GroupSupportsUsers: func() bool { return true },
		OnUsersChanged:     func([]string) {},
		Propose:            func([][]byte) (string, error) { return "", io.ErrClosedPipe },
		ReadState: func(f func(*keyspace.Space)) bool {
			f(space)
			return true
		},
	})
	if err := u.LoadConfigured(); err != nil {
		t.Fatal(err)
	}
	return u
}

func TestPasswordAtStartup(t *testing.T) {
	for text, want := range map[string]bool{
		"masterauth secret":                                                   true,
		"masterauth secret\nmasteruser default":                               true,
		"masterauth secret\nmasteruser ada":                                   false,
		"requirepass secret\nuser ada on":                                     true,
		"requirepass secret\nuser default on nopass ~* &* +@all":              true, // as CONFIG REWRITE of Redis leaves it
		"requirepass secret\nuser default on nopass ~* &* +@read":             true,
		"requirepass secret\nuser default on nopass ~* &* +@all\nuser ada on": true,
	} {
		u := loadUsers(t, text, nil)
		if u.AdoptPassword(); u.NeedsNoPassword() == want || !u.Default().Admits([]byte("secret")) {
			t.Errorf("%q: the default user is %q", text, u.Default())
		}
	}
}

func TestLocalPasswordYieldsToGroup(t *testing.T) {
	u := loadUsers(t, "", nil)
	u.Update([]keyspace.User{{Name: acl.Default, ACLLine: "default off resetpass -@all"}}, true)
	if u.SetLocalPassword(""); u.NeedsNoPassword() {
		t.Error("the group's default user is replaced")
	}
}

func TestFailedImportIsRepeated(t *testing.T) {
	u := loadUsers(t, "user ada on", simulate.NewStandalone(t).Space())
	for range 2 {
		if err := u.ImportIntoGroup(); !errors.Is(err, io.ErrClosedPipe) || u.Find("ada") == nil {
			t.Errorf("got %v, and the users %v", err, u.All())
		}
	}
}

func TestOldMembersGetNoDatabaseRules(t *testing.T) {
	for text, want := range map[string]error{"user ada on db=1": errDatabases, "user ada on": io.ErrClosedPipe} {
		if err := loadUsers(t, text, &keyspace.Space{}).ImportIntoGroup(); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", text, err, want)
		}
	}
}

func TestMembersKeyIsNotReplaced(t *testing.T) {
	m := simulate.NewStandalone(t)
	u := loadUsers(t, "", m.Space())
	proposals := 0
	u.Propose = func(request [][]byte) (string, error) {
		proposals++
		m.Do(command.ChangeUsers, string(request[1]), MembersUser, "key of a faster member")
		return ":0", nil
	}
	if u.Review(true, func(work func()) { work() }); proposals != 1 {
		t.Errorf("a key is proposed %d times", proposals)
	}
}

func TestKeyForTokensKeepsANodeSingle(t *testing.T) {
	m := simulate.NewStandalone(t)
	u := loadUsers(t, "", m.Space())
	u.Propose = func(request [][]byte) (string, error) {
		m.Do(strings.Split(string(bytes.Join(request, []byte("|"))), "|")...)
		list, _ := m.Space().Users()
		u.Update(list, true)
		return ":1", nil
	}
	u.OnUsersChanged, u.AwaitSessionsClosed = func([]string) {}, func() {}
	hasHadPeers := func() bool { return AppliedUsers{space: copyUserLines(m.Space())}.hasHadPeers() }
	u.CreateKey()
	key := u.MembersKey()
	if key == "" || hasHadPeers() {
		t.Errorf("after a login, the key is %q; peers: %v", key, hasHadPeers())
	}
	if u.Review(true, func(work func()) { work() }); u.MembersKey() != key || !hasHadPeers() {
		t.Errorf("after a join, the key is %q, want %q; peers: %v", u.MembersKey(), key, hasHadPeers())
	}
}

func TestFileKeepsRulesAboutSteps(t *testing.T) {
	u := loadUsers(t, "user ada on -del +txn", nil)
	if got := u.Find("ada").User().String(); !strings.HasSuffix(got, "-del +txn") {
		t.Errorf("the user is %q", got)
	}
}
