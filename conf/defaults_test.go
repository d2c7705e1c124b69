package conf

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Redis must be able to read the file again, and find its own meaning in it.
func TestRewriteLeavesOutDerivedDefaults(t *testing.T) {
	for change, want := range map[[2]string]string{
		{"hz", "20"}: "hz 20\n", {"save", ""}: "save \"\"\n", {"appendonly", "yes"}: "appendonly yes\n",
	} {
		path := filepath.Join(t.TempDir(), "redis.conf")
		original := "dir \"/data\"\ninclude /dev/null\n"
		if err := os.WriteFile(path, []byte(original), 0o600); err != nil {
			t.Fatal(err)
		}
		s, _, err := LoadOver(strings.Fields("--keep-redis-files yes --fit-small-disk yes"),
			[]string{path}, nil)
		if err != nil {
			t.Fatal(err)
		}
		s.SetDefault("durability", "replicated")
		if s.String("durability") != "replicated" || s.String("save") != RedisSavePoints || s.Bool("appendonly") || len(s.Warnings()) > 0 {
			t.Errorf("the defaults are %q, with the warnings %q",
				s.Get([]byte("durability"), []byte("save"), []byte("appendonly")), s.Warnings())
		}
		err = errors.Join(s.Change([][2]string{change}), s.Rewrite(nil))
		if text, _ := os.ReadFile(path); err != nil || string(text) != original+rewriteSignature+"\n"+want {
			t.Errorf("after %q the file is %q, %v", change, text, err)
		}
	}
}

func TestGivenValuesOverrideDerivedDefaults(t *testing.T) {
	s, notices, err := Load(strings.Fields("--save 5 1 --appendonly yes --durability fsync --keep-redis-files yes"), nil)
	if err != nil {
		t.Fatal(err)
	}
	s.SetDefault("durability", "replicated")
	if s.String("durability") != "fsync" || s.String("save") != "5 1" || !s.Bool("appendonly") || len(notices)+len(s.Warnings()) > 0 {
		t.Errorf("got %q, %q, %q", s.Get([]byte("durability"), []byte("save"), []byte("appendonly")), notices, s.Warnings())
	}
}

func TestKeepRedisFilesIsTheDefaultIfRedisWouldWriteThem(t *testing.T) {
	for flags, want := range map[string]bool{
		"": false, "--save": false, "--appendonly no": false, "--save 60 1": true, "--save --appendonly yes": true,
		"--save 60 1 --keep-redis-files no": false,
	} {
		s, _, err := Load(strings.Fields(flags), nil)
		if err != nil || s.Bool("keep-redis-files") != want {
			t.Errorf("with %q, keep-redis-files is not %v: %v", flags, want, err)
		}
	}
}

func TestRewriteLeavesOutTheDefaultForRedisFiles(t *testing.T) {
	for original, want := range map[string]bool{"save 60 1\n": true, "appendonly no\n": true, "keep-redis-files no\n": false} {
		original = "dir \"/data\"\ninclude /dev/null\n" + original
		path := filepath.Join(t.TempDir(), "redis.conf")
		writeErr := os.WriteFile(path, []byte(original), 0o600)
		s, notices, err := Load([]string{path}, nil)
		if err := errors.Join(writeErr, err); err != nil {
			t.Fatal(err)
		}
		notices = s.KeepRedisFilesByDefault(notices)
		hasNotice := slices.ContainsFunc(notices, func(n Notice) bool { return n.Directive == "appendonly" })
		if s.Bool("keep-redis-files") != want || (s.String("save") != "") != want || hasNotice || len(s.Warnings()) > 0 {
			t.Errorf("with %q: got %q, %q, %q", original, s.Get([]byte("keep-redis-files"), []byte("save")), notices, s.Warnings())
		}
		err = s.Rewrite(nil)
		if text, _ := os.ReadFile(path); err != nil || string(text) != original {
			t.Errorf("the file is %q, %v", text, err)
		}
	}
}

func TestRewriteLeavesOutTheFlagForRedisFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "redis.conf")
	writeErr := os.WriteFile(path, nil, 0o600)
	s, _, err := Load([]string{path, "--keep-redis-files", "yes"}, nil)
	if err := errors.Join(writeErr, err); err != nil {
		t.Fatal(err)
	}
	err = s.Rewrite(nil)
	if text, _ := os.ReadFile(path); err != nil || strings.Contains(string(text), "keep-redis-files") {
		t.Errorf("the file is %q, %v", text, err)
	}
}
