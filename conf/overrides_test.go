package conf

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func rewriteText(old string, v *View, users ...[]string) string {
	return rewriteTextExcept(old, v, func(string) bool { return false }, users)
}

func TestRewriteLeavesIncludedFileInForce(t *testing.T) {
	for _, c := range []struct{ main, steps, want string }{
		{"INCLUDE", "rewrite, include timeout 2", "2"},
		{"INCLUDE", "include timeout 2, rewrite", "2"},
		{"INCLUDE", "rewrite, include hz 10", "0"},
		{"INCLUDE", "include hz 10, rewrite", "0"},
		{"timeout 7\nINCLUDE", "rewrite, include hz 10", "7"},
		{"INCLUDE\ntimeout 7", "rewrite, include timeout 2", "7"},
		{"INCLUDE", "set 5, rewrite, include timeout 2", "5"},
		{"INCLUDE", "set 0, rewrite", "0"},
		{"timeout 7\nINCLUDE", "set 5, rewrite", "5"},
		{"INCLUDE", "set 5, rewrite, set 1, rewrite", "1"},
		{"INCLUDE", "include hz 10, restart, include timeout 2, rewrite", "2"},
	} {
		included := filepath.Join(t.TempDir(), "included.conf")
		err := os.WriteFile(included, []byte("timeout 1"), 0o600)
		s := loadNewFile(t, strings.Replace(c.main, "INCLUDE", "include "+included, 1))
		for step := range strings.SplitSeq(c.steps+", restart", ", ") {
			switch verb, rest, _ := strings.Cut(step, " "); verb {
			case "rewrite":
				err = errors.Join(err, s.Rewrite(nil))
			case "include":
				err = errors.Join(err, os.WriteFile(included, []byte(rest), 0o600))
			case "set":
				err = errors.Join(err, s.Change([][2]string{{"timeout", rest}}))
			case "restart":
				var loadErr error
				s, _, loadErr = Load([]string{s.File()}, nil)
				err = errors.Join(err, loadErr)
			}
			if err != nil {
				t.Fatalf("%+v: %s: %v", c, step, err)
			}
		}
		if got := s.String("timeout"); got != c.want {
			t.Errorf("%+v: timeout is %s", c, got)
		}
	}
}

func TestRewriteOfIncludedUsersAndSource(t *testing.T) {
	included := filepath.Join(t.TempDir(), "included.conf")
	if err := os.WriteFile(included, []byte("user ada on\nreplicaof host 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := loadNewFile(t, "include "+included)
	if err := s.Rewrite([][]string{{"ada", "on"}}); err == nil || !strings.Contains(err.Error(), "defines the user ada") {
		t.Errorf("a second line for a user: %v", err)
	}
	if err := errors.Join(s.Adopt([][2]string{{"replicaof", "no one"}}), s.Rewrite(nil)); err != nil {
		t.Fatal(err)
	}
	if next, _, err := Load([]string{s.File()}, nil); err != nil || next.String("replicaof") != "" || len(next.Users()) != 1 {
		t.Errorf("the rewritten file has a source or a second user, or is invalid: %v", err)
	}
}

// The manual says to edit the lists of members and of revoked keys without a restart.
func TestRewriteKeepsEditsThatNeedARestart(t *testing.T) {
	for _, name := range []string{"initial-cluster", "join", "tls-revoked-keys", "node-name"} {
		for _, before := range []string{"timeout 1", name + " a:1"} {
			s := loadNewFile(t, before)
			edit := "include " + filepath.Join(t.TempDir(), "*.conf") + "\n" + name + " b:2\n"
			if err := errors.Join(os.WriteFile(s.File(), []byte(edit), 0o600), s.Rewrite(nil)); err != nil {
				t.Fatal(err)
			}
			text, err := os.ReadFile(s.File())
			if err != nil || !strings.HasPrefix(string(text), edit) || strings.Count(string(text), name) != 1 {
				t.Errorf("after %q, the edit %q is rewritten as %q, %v", before, edit, text, err)
			}
		}
	}
}

// CONFIG SET cannot change replicaof, but REPLICAOF does.
func TestRewriteReplacesSource(t *testing.T) {
	for source, want := range map[string]string{"no one": "", "new 2": "new 2"} {
		s := loadNewFile(t, "replicaof old 1")
		if err := errors.Join(s.Adopt([][2]string{{"replicaof", source}}), s.Rewrite(nil)); err != nil {
			t.Fatal(err)
		}
		next, _, err := Load([]string{s.File()}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := next.String("replicaof"); got != want {
			t.Errorf("after REPLICAOF %s, the rewritten file has the source %q", source, got)
		}
	}
}
