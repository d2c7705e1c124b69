package reload

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

func TestOnlyValidEditsRestartTheService(t *testing.T) {
	write := func(name, text string) func(*conf.Set) error {
		return func(*conf.Set) error { return os.WriteFile(name, []byte(text), 0o600) }
	}
	remove := func(name string) func(*conf.Set) error {
		return func(*conf.Set) error { return os.Remove(name) }
	}
	setenv := func(name string) func(*conf.Set) error {
		t.Setenv(name, "old")
		return func(*conf.Set) error { return os.Setenv(name, "new") }
	}
	const original = "dir .\naclfile users.acl\ninclude *.inc\n"
	rewrite := func(s *conf.Set) error { return s.Rewrite(nil) }
	set := func(s *conf.Set) error { return s.Change([][2]string{{"timeout", "7"}}) }
	save := func(s *conf.Set) error { return s.WriteUsers(filepath.Join(s.String("dir"), "users.acl"), "user b\n") }
	type steps = []func(*conf.Set) error
	for name, row := range map[string]struct {
		steps steps
		want  string
	}{
		"same text":          {steps{write("main.conf", original)}, "reload"},
		"certificate":        {steps{write("node.pem", "new")}, "reload"},
		"CONFIG SET":         {steps{set}, "reload"},
		"CONFIG REWRITE":     {steps{set, rewrite}, "reload"},
		"ACL SAVE":           {steps{save}, "reload"},
		"edit":               {steps{write("main.conf", original+"port 7\n")}, "restart"},
		"edit, ACL SAVE":     {steps{write("main.conf", original+"port 7\n"), save}, "restart"},
		"edit, rewrite":      {steps{write("main.conf", original+"rename-command keys k\n"), rewrite}, "restart"},
		"rewrite undone":     {steps{set, rewrite, write("main.conf", original)}, "restart"},
		"included file":      {steps{write("a.inc", "port 7\n")}, "restart"},
		"new file":           {steps{write("b.inc", "port 7\n")}, "restart"},
		"removed file":       {steps{remove("a.inc")}, "restart"},
		"users":              {steps{write("users.acl", "user b on >p ~* +@read -config|set +select|1 (+get ~a)\n")}, "restart"},
		"environment":        {steps{setenv("AWS_ACCESS_KEY_ID")}, "restart"},
		"systemd's variable": {steps{setenv("MAINPID")}, "reload"},
		"wrong rule":         {steps{write("users.acl", "user a onn\n")}, "users.acl:1"},
		"wrong directive":    {steps{write("a.inc", "prot 7\n")}, "prot 7"},
		"no file of users":   {steps{remove("users.acl")}, "users.acl"},
	} {
		t.Chdir(t.TempDir())
		load := func() (*conf.Set, error) {
			s, _, err := conf.Load([]string{"main.conf"}, nil)
			return s, err
		}
		must(t, errors.Join(write("main.conf", original)(nil), write("a.inc", "port 6\n")(nil), write("users.acl", "user a\n")(nil)))
		running, err := load()
		must(t, err)
		must(t, Record("socket"))
		listener, err := Serve("socket", Watch(running, load))
		must(t, err)
		for _, step := range row.steps {
			must(t, step(running))
		}
		got := "reload"
		if err := Check("socket", io.Discard); err != nil {
			got = err.Error()
		}
		if _, err := os.Stat("socket"); err != nil {
			got = "restart"
		}
		if listener.Close(); !strings.Contains(got, row.want) {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}
