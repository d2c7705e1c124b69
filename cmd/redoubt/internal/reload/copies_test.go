package reload

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyCopiesNeedARestart(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "node.pem")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	files, writtenNanos := []string{path}, changeTime(path)
	for unit, want := range map[string]bool{
		"ExecStartPre=+/usr/bin/install -C /root/node.pem DIR/":         true,
		"ExecStartPre=+sh -c 'cp -u \\\n  /root/node.pem DIR/node.pem'": true,
		"#ExecStartPre=cp /root/node.pem DIR":                           false,
		"ExecStartPre=cp DIR/node.pem /backup":                          false,
		"ExecStartPre=test -r DIR/node.pem":                             false,
		"ExecStartPre=":                                                 false,
	} {
		if got := findCopies(files, strings.ReplaceAll(unit, "DIR", dir), writtenNanos+1).MayBeStale(); got != want {
			t.Errorf("with %q a reload restarts: %t, want %t", unit, got, want)
		}
	}
	if !findCopies(files, "", writtenNanos).MayBeStale() {
		t.Error("a file that was written during the start needs no restart")
	}
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	if !findCopies(files, "", writtenNanos+1).MayBeStale() {
		t.Error("a credential needs no restart")
	}
	renewed := Copies{path: writtenNanos - 1}
	if renewed.MayBeStale() || !renewed.MayBeStale() {
		t.Error("only the reload that follows a renewal of the copy needs no restart")
	}
}
