package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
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
