package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func TestBadDirectives(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for options, want := range map[string]string{
		"--rename-command FLUSHAL X":                  "No such command",
		"--rename-command FLUSHALL GET":               "already exists",
		"--unixsocket FILE":                           "is not a socket",
		"--unixsocket FILE.d/s":                       "make the directory",
		"--etcd-port PORT --etcd-database 16":         "the databases are 0 to 15",
		"--etcd-port PORT --etcd-advertise-url h:123": "must look like",
	} {
		values := strings.NewReplacer("FILE", file, "PORT", strconv.Itoa(process.MustPort(t)))
		set, _ := talk.Configure(t, strings.Fields(values.Replace(options))...)
		srv, err := Open(Options{Conf: set, Log: slog.New(slog.DiscardHandler)})
		if err == nil {
			srv.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", options, err, want)
		}
	}
}
