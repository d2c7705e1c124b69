package reload

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestOnlyCopiesNeedARestart(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "node.pem")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	files, writtenNanos := []string{path}, changeTime(path)
	for unit, want := range map[string]bool{
		"ExecStartPre=+/usr/bin/install -C /root/node.pem DIR/":            true,
		"ExecStartPre=+sh -c 'cp -u \\\n  /root/node.pem DIR/node.pem'":    true,
		"#ExecStartPre=cp /root/node.pem DIR":                              false,
		"ExecStartPre=cp DIR/node.pem /backup":                             false,
		"ExecStartPre=test -r DIR/node.pem":                                false,
		"ExecStartPre=sh -c 'cp -u /root/*.pem DIR && echo ok'":            true,
		"ExecStartPre=rsync -a /root/tls/ DIR":                             true,
		"ExecStartPre=cp /root/other.pem DIR":                              false,
		"ExecStartPre=install -d -m 750 DIR/":                              false,
		"ExecStartPre=cp -t /backup DIR/node.pem":                          false,
		"ExecStartPre=cp -t DIR /root/node.pem":                            true,
		"ExecStartPre=rsync -t /root/node.pem DIR":                         true,
		"ExecStartPre=sh -c '[ -f /node.pem ] && cp /node.pem DIR'":        true,
		"ExecStartPre=sh -c '[ DIR/node.pem -nt a ] || cp a DIR/node.pem'": true,
		"ExecStartPre=": false,
	} {
		if got := findCopies(files, strings.ReplaceAll(unit, "DIR", dir), writtenNanos+1).MayBeStale(); got != want {
			t.Errorf("with %q a reload restarts: %t, want %t", unit, got, want)
		}
	}
	if !findCopies(files, "", writtenNanos).MayBeStale() {
		t.Error("a file that was written during the start needs no restart")
	}
	for _, command := range []string{"touch FILE", "cp -n /default FILE", "sh -c 'test -e FILE || install /dev/null FILE'"} {
		if findCopies(files, "ExecStartPre="+strings.ReplaceAll(command, "FILE", path), writtenNanos).MayBeStale() {
			t.Errorf("%q only creates a missing file, and a reload restarts", command)
		}
	}
	if err := os.Chtimes(path, time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if findCopies(files, "", writtenNanos).MayBeStale() {
		t.Error("a file whose owner or mode was set during the start needs a restart")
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

func FuzzCopyTargets(f *testing.F) {
	f.Add("ExecStartPre=+sh -c 'cp a/ b; install'\n")
	f.Fuzz(func(t *testing.T, unit string) {
		if got, _ := startTargets(unit); len(got) > 0 && !strings.Contains(unit, "ExecStartPre=") {
			t.Errorf("%q has the targets %q", unit, got)
		}
	})
}
