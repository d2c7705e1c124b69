package conf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// changeAndRewrite loads a file, changes a value and rewrites the file.
func changeAndRewrite(t *testing.T, path string) {
	t.Helper()
	s, _, err := Load([]string{path}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Change([][2]string{{"maxclients", "500"}}); err != nil {
		t.Fatal(err)
	}
	if err := s.Rewrite(nil); err != nil {
		t.Fatal(err)
	}
	again, _, err := Load([]string{path}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if n := again.Int("maxclients"); n != 500 {
		t.Errorf("after CONFIG REWRITE the file says maxclients %d, want 500", n)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o640); err != nil {
		t.Fatal(err)
	}
}

func TestRewriteKeepsLink(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "real.conf"), filepath.Join(dir, "redis.conf")
	write(t, file, "maxclients 10\n")
	if err := os.Symlink(file, link); err != nil {
		t.Fatal(err)
	}
	changeAndRewrite(t, link)
	if info, err := os.Lstat(link); err != nil || info.Mode()&os.ModeSymlink == 0 {
		t.Errorf("the link is a file now: %v, %v", info.Mode(), err)
	}
	if b, _ := os.ReadFile(file); !strings.Contains(string(b), "maxclients 500") {
		t.Errorf("the file behind the link says %q", b)
	}
}

// A file that cannot be replaced is overwritten: shorter and longer than it was.
func TestOverwrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "redis.conf")
	for _, c := range []string{"a much longer text than the one before it\n", "short\n", ""} {
		write(t, path, "maxclients 10\ntimeout 3\n")
		if err := overwrite(path, c); err != nil {
			t.Fatal(err)
		}
		if b, _ := os.ReadFile(path); string(b) != c {
			t.Errorf("%q, want %q", b, c)
		}
	}
}

func TestFilesOfEditors(t *testing.T) {
	text := "port 7000\r\nrequirepass \"gr\u00fc\u00df\U0001f511\"\r\n"
	var low, high strings.Builder
	for _, u := range utf16.Encode([]rune(text)) {
		low.Write([]byte{byte(u), byte(u >> 8)})
		high.Write([]byte{byte(u >> 8), byte(u)})
	}
	for name, saved := range map[string]string{
		"UTF-8": text, "UTF-8 with a mark": "\xef\xbb\xbf" + text,
		"UTF-16 LE": "\xff\xfe" + low.String(), "UTF-16 BE": "\xfe\xff" + high.String(),
	} {
		path := filepath.Join(t.TempDir(), "redis.conf")
		write(t, path, saved)
		s, _, err := Load([]string{path}, nil)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if port, password := s.Int("port"), s.String("requirepass"); port != 7000 || password != "gr\u00fc\u00df\U0001f511" {
			t.Errorf("%s: port %d, requirepass %q", name, port, password)
		}
		changeAndRewrite(t, path)
	}
	path := filepath.Join(t.TempDir(), "redis.conf")
	write(t, path, "#\x00\n\x00"+low.String())
	if _, _, err := Load([]string{path}, nil); err == nil || !strings.Contains(err.Error(), "UTF-8") {
		t.Errorf("UTF-16 without a mark: %v", err)
	}
}

// TestRewriteKeepsLaterDirectives: the file must still work with the server that knows them.
func TestRewriteKeepsLaterDirectives(t *testing.T) {
	path := filepath.Join(t.TempDir(), "redis.conf")
	lines := "log-format legacy\nevents-per-io-thread 4\narray-slice-size 4096\nbackupdirname backupdir\nsearch-workers 2\n" +
		"ts-retention-policy 0\nbf.bloom-capacity 100\n"
	write(t, path, lines+"maxclients 10\n")
	changeAndRewrite(t, path)
	if b, _ := os.ReadFile(path); !strings.HasPrefix(string(b), lines) {
		t.Errorf("the file says %q, want %q in front", b, lines)
	}
}

func TestLineEnds(t *testing.T) {
	for text, password := range map[string]string{
		"# a comment\rrequirepass a\r":             "a",
		"port 1\n # it's mixed\rrequirepass b\r\n": "b",
		"requirepass 'c\\''\rport 1":               "c'",
		"requirepass \"d\\\\\"\rport 1":            `d\`,
		"requirepass \"e\\rf\"\rport 1":            "e\rf",
		"\ufeffrequirepass gr\xfc\xdf\r\n":         "gr\xfc\xdf",
	} {
		path := filepath.Join(t.TempDir(), "redis[1].conf") // not a pattern
		write(t, path, text)
		for range 2 { // the second time after CONFIG REWRITE
			s, _, err := Load([]string{path}, nil)
			if err != nil || s.String("requirepass") != password || s.Rewrite(nil) != nil {
				t.Fatalf("%q: %v, or the password is not %q", text, err, password)
			}
		}
	}
}

func TestForeignDirectivesGiveNotices(t *testing.T) {
	for name, d := range foreignDirectives() {
		for value, want := range map[string]int{d.defaultValue: 0, "other": 1} {
			if name == "preload-file" && want == 1 {
				continue // it stops the start
			}
			if _, notices, err := Load([]string{"--" + name, value}, nil); err != nil || len(notices) != want {
				t.Errorf("%s %q: %v, %v", name, value, notices, err)
			}
		}
	}
	if _, notices, err := Load([]string{"--rdma-bind", "a", "b", "--lookahead", "4"}, nil); err != nil || len(notices) != 2 {
		t.Errorf("%v, %v", notices, err)
	}
}
