package redisdir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckFindsUnknownTypeAfterKnownKeys(t *testing.T) {
	const head, end = "VALKEY081\x00\x01a\x01v", "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	for file, want := range map[string]string{head + end: "", "*1\r\n$4\r\nPING\r\n": "", head + "\x17\x01b\x00" + end: "opcode 23"} {
		path := filepath.Join(t.TempDir(), "dump.rdb")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := SingleFile(path).CheckKeys(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}
