package accounts

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/conf"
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
			_, err = New(Options{Conf: set, Log: slog.New(slog.DiscardHandler), Commands: acl.NewCommands(nil)}).configured()
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
