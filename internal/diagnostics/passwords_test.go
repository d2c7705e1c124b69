package diagnostics

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

// TestWrongPasswords: each host is named at once, then at most every minute, with the number of its
// attempts.
func TestWrongPasswords(t *testing.T) {
	var said bytes.Buffer
	var w FailedLoginLog
	log, at := slog.New(slog.NewTextHandler(&said, nil)), int64(0)
	try := func(from string, want string) {
		t.Helper()
		said.Reset()
		w.Record(log, from, at)
		if got := said.String(); want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("after an attempt of %s the log says %q, want %q", from, got, want)
		}
	}
	try("10.0.0.1:5000", "from=10.0.0.1:5000 attempts=1")
	try("10.0.0.1:5001", "")
	try("[::1]:5000", "from=[::1]:5000 attempts=1")
	try("/run/s:0", "from=/run/s:0 attempts=1")
	at += int64(wrongPasswordEvery)
	try("10.0.0.1:5002", "from=10.0.0.1:5002 attempts=2")
	try("10.0.0.1:5003", "")
	for i := range 3 * wrongPasswordHosts {
		w.Record(log, fmt.Sprintf("host%d:1", i), at)
	}
	if n := len(w.failuresByHost); n > wrongPasswordHosts {
		t.Errorf("%d hosts are kept, want at most %d", n, wrongPasswordHosts)
	}
}
