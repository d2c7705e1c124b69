package clients

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
)

// Hardened files switch off commands of Redis that do not exist here.
func TestRenameOfAbsentCommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "redis.conf")
	text := "bind 127.0.0.1\nrename-command MODULE \"\"\nrename-command KEYS \"\"\nrename-command CONFIG secret-config\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startNode(t, file).dial(t)
	c.Contains("KEYS *", "ERR unknown command")
	c.Contains("secret-config GET port", "port")
}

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
		svc := &Service{conf: set, log: slog.New(slog.DiscardHandler)}
		_, svc.commandsByName = bind(command.Families(), nil)
		if err := svc.rename(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func TestIndirectCallsOfDisabledCommands(t *testing.T) {
	t.Parallel()
	startNode(t, "--rename-command", "INCR", "", "--rename-command", "RESTORE", "").dial(t).replies(`
		RESTORE-ASKING k 0 x -> unknown command
		INCR k -> unknown command
		EVAL "return redis.call('INCR', 'k')" 0 -> Unknown Redis command`)
}

func TestLongRepliesOfWritesWithoutGet(t *testing.T) {
	t.Parallel()
	c := dialPlain(t, startNode(t, "--rename-command", "GET", ""))
	for _, write := range []string{"GETDEL k", "GETEX k EX 100", "GETSET k a", "SET k a GET"} {
		c.MustDo(t, "SETRANGE", "k", "2999999", "x")
		if got := c.MustDo(t, strings.Fields(write)...); len(got.Text) != 3000000 {
			t.Errorf("%s returns %d bytes", write, len(got.Text))
		}
	}
}
