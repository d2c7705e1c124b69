package backup_test

import (
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestToolsPreloadValues: a tool reads every value, in another order than they have on disk, so it
// loads them first.
func TestToolsPreloadValues(t *testing.T) {
	port, err := process.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "data")
	set, _, err := conf.Load([]string{"--port", strconv.Itoa(port), "--dir", dir}, strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	fails := func(reason string) { t.Error(reason) }
	srv, err := server.Open(server.Options{Conf: set, Log: slog.New(slog.DiscardHandler), Fatal: fails})
	if err != nil {
		t.Fatal(err)
	}
	c, err := wire.Dial("127.0.0.1:"+strconv.Itoa(port), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	const size = 200
	if r, err := c.Do("SET", "k", strings.Repeat("v", size)); err != nil || r.Text != "OK" {
		t.Errorf("SET = %s, %v", r, err)
	}
	c.Close()
	if err := srv.Close(); err != nil {
		t.Fatal(err)
	}
	tool, file, restored := backup.Tool{Log: slog.New(slog.DiscardHandler), Fatal: fails}, filepath.Join(t.TempDir(), "file"),
		filepath.Join(t.TempDir(), "new")
	if _, err := tool.TakeDir(dir, 0, file, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := tool.Restore(file, restored, 0); err != nil {
		t.Fatal(err)
	}
	backup.ExpectPreloaded(t, tool, restored)
}
