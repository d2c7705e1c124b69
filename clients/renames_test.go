package clients

import (
	"os"
	"path/filepath"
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
