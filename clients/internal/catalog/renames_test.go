package catalog

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
)

func TestInvalidRenames(t *testing.T) {
	for text, want := range map[string]string{
		"rename-command KEYZ other":                    "No such command",
		"rename-command KEYS get":                      "already exists",
		"rename-command EVAL a\nrename-command EVAL b": "<nil>",
	} {
		set, _, err := conf.Load([]string{"-"}, strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		c := New(command.Families(), nil, func(string) Handler[int] { return nil })
		if err := c.rename(set, slog.New(slog.DiscardHandler)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
