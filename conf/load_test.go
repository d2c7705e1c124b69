package conf

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/redistest"
)

// deviations lists what differs from the defaults, one line each, without dir.
func deviations(v *View) []string {
	var lines []string
	standard := Default().View()
	for i, d := range v.catalog.directives {
		if v.values[i] != standard.values[i] && d.Name != "dir" {
			lines = append(lines, strings.TrimRight(d.Name+" "+v.values[i].canonicalText, " "))
		}
	}
	slices.Sort(lines)
	return lines
}

func TestLoadCorpus(t *testing.T) {
	dir := t.TempDir()
	datadriven.RunTest(t, "testdata/load", func(t *testing.T, d *datadriven.TestData) string {
		input := strings.ReplaceAll(d.Input, "DIR", dir)
		name := "redis.conf"
		d.MaybeScanArgs(t, "name", &name)
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(input+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if d.Cmd == "file" {
			return ""
		}
		return strings.ReplaceAll(describe(Load(append([]string{path}, argsOf(d, "args")...), nil)), dir, "DIR")
	})
}

func argsOf(d *datadriven.TestData, key string) []string {
	for _, arg := range d.CmdArgs {
		if arg.Key == key {
			return strings.Fields(strings.Join(arg.Vals, " "))
		}
	}
	return nil
}

func describe(s *Set, notices []Notice, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	var b strings.Builder
	for _, line := range deviations(s.View()) {
		fmt.Fprintln(&b, line)
	}
	for _, r := range s.Renames() {
		fmt.Fprintf(&b, "rename %s -> %q\n", r.From, r.To)
	}
	for _, words := range s.Users() {
		fmt.Fprintf(&b, "user %s\n", words)
	}
	for _, n := range notices {
		fmt.Fprintf(&b, "notice: %s\n", n.Text)
	}
	return b.String()
}

// TestRefusedFilesLikeRedis gives redis-server the files of the corpus that are refused. It must
// refuse them with the same words.
func TestRefusedFilesLikeRedis(t *testing.T) {
	path := redistest.Path(t)
	asked := 0
	datadriven.RunTest(t, "testdata/load", func(t *testing.T, d *datadriven.TestData) string {
		_, want, refused := strings.Cut(d.Expected, "***\n")
		own := strings.Contains(d.Input, "history-") || strings.Contains(d.Input, "DIR") || strings.Contains(d.Input, "x.level")
		if !refused || own {
			return d.Expected
		}
		asked++
		file := filepath.Join(t.TempDir(), "redis.conf")
		if err := os.WriteFile(file, []byte(d.Input+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		server := exec.Command(path, append([]string{file}, argsOf(d, "args")...)...)
		server.Dir = t.TempDir()
		out, _ := server.CombinedOutput()
		if _, got, _ := strings.Cut(string(out), "***\n"); got != want {
			t.Errorf("%s: Redis says\n%s\nwe say\n%s", d.Pos, got, want)
		}
		return d.Expected
	})
	if asked == 0 {
		t.Error("no file of the corpus is refused")
	}
}

func TestRewriteCorpus(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"other.conf": "", "local.conf": "maxclients 77\nsave 60 5\ntimeout 9\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	datadriven.RunTest(t, "testdata/rewrite", func(t *testing.T, d *datadriven.TestData) string {
		path := filepath.Join(dir, "redis.conf")
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(d.Input, "DIR", dir)+"\n"), 0o640); err != nil {
			t.Fatal(err)
		}
		s, _, err := Load([]string{path, "--dir", "/data"}, nil)
		if err != nil {
			return "error: " + err.Error()
		}
		var pairs [][2]string
		for pair := range slices.Chunk(argsOf(d, "set"), 2) {
			pairs = append(pairs, [2]string{pair[0], strings.ReplaceAll(strings.Trim(pair[1], "'"), "_", " ")})
		}
		if err := s.Change(pairs); err != nil {
			t.Fatal(err)
		}
		if err := s.Rewrite(nil); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if info, _ := os.Stat(path); info.Mode().Perm() != 0o640 {
			t.Errorf("the file's permissions became %o", info.Mode().Perm())
		}
		again, _, err := Load([]string{path}, nil)
		if err != nil {
			t.Fatalf("the rewritten file does not load: %v\n%s", err, text)
		}
		hasOtherDefaults := s.Bool("keep-redis-files") != again.Bool("keep-redis-files") // they follow the save points at startup
		isDerived := func(line string) bool {
			return hasOtherDefaults && (line == "keep-redis-files yes" || line == "appendonly no")
		}
		got, want := slices.DeleteFunc(deviations(again.View()), isDerived), slices.DeleteFunc(deviations(s.View()), isDerived)
		if !slices.Equal(got, want) {
			t.Errorf("after a rewrite the file says %q, want %q", got, want)
		}
		if left, _ := filepath.Glob(path + ".*"); len(left) > 0 {
			t.Errorf("files left behind: %q", left)
		}
		return strings.ReplaceAll(withoutDir(string(text)), dir, "DIR")
	})
}

func withoutDir(text string) string {
	const line = "dir \"/data\"\n"
	text = strings.Replace(text, line, "", 1)
	return strings.TrimSuffix(text, "# Generated by CONFIG REWRITE\n") // dir was the only line below it
}

func TestRewriteWithoutFile(t *testing.T) {
	if err := Default().Rewrite(nil); err != ErrNoFile {
		t.Errorf("Rewrite = %v, want %v", err, ErrNoFile)
	}
}

func TestRewriteError(t *testing.T) {
	path := filepath.Join(t.TempDir(), "gone", "redis.conf")
	if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("port 7000\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s, _, err := Load([]string{path}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Dir(path)); err != nil {
		t.Fatal(err)
	}
	const want = "Rewriting config file: No such file or directory"
	if err := s.Rewrite(nil); err == nil || err.Error() != want {
		t.Errorf("Rewrite = %v, want %s", err, want)
	}
}

func TestArguments(t *testing.T) {
	for _, c := range []struct {
		args []string
		in   string
		want string // the deviations
	}{
		{nil, "", ""},
		{[]string{"--port", "7000"}, "", "port 7000"},
		{[]string{"--port 7000", "--timeout 5"}, "", "port 7000, timeout 5"},
		{[]string{"--requirepass 'a b'"}, "", "requirepass a b"},
		{[]string{"--save", "3600", "1", "--save", "60", "2"}, "", "appendonly no, keep-redis-files yes, save 3600 1 60 2"},
		{[]string{"--save", "3600", "1", "--save", ""}, "", ""},
		{[]string{"--save", "3600 1", "--save", "--port", "7000"}, "", "port 7000"},
		{[]string{"--port", "7000", "--save", "3600", "1", "--save"}, "", "port 7000"},
		{[]string{"--proc-title-template", "--my--title", "--timeout", "5"}, "", "proc-title-template --my--title, timeout 5"},
		{[]string{"--proc-title-template", "--save", "--save", "", "--timeout", "5"}, "", "proc-title-template --save, timeout 5"},
		{[]string{"--shutdown-on-sigint", "nosave", "force", "now", "--shutdown-on-sigterm", "nosave force"}, "",
			"shutdown-on-sigint nosave now force, shutdown-on-sigterm nosave force"},
		{[]string{"--requirepass", "a\n\"b\" \x01"}, "", "requirepass a\n\"b\" \x01"},
		{[]string{"--bind", "10.0.0.1", "-::1"}, "", "bind 10.0.0.1 -::1"},
		{[]string{"-", "--port", "7000"}, "port 1\ntimeout 5", "bind * -::*, port 7000, timeout 5"},
		{[]string{"--port", "7000", "-"}, "port 1\ntimeout 5", "bind * -::*, port 7000, timeout 5"},
		{[]string{"--port", "7000"}, "port 1", "port 7000"},
	} {
		s, _, err := Load(c.args, strings.NewReader(c.in))
		if err != nil {
			t.Errorf("%q: %v", c.args, err)
			continue
		}
		if got := strings.Join(deviations(s.View()), ", "); got != c.want {
			t.Errorf("%q = %q, want %q", c.args, got, c.want)
		}
	}
}

func TestLoadMissingFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "redis.conf")
	_, _, err := Load([]string{path}, nil)
	if want := "Fatal error, can't open config file '" + path + "': No such file or directory"; err == nil || err.Error() != want {
		t.Errorf("Load = %v, want %s", err, want)
	}
}

// TestRedisConfLoads reads the file that Redis is shipped with, if it is installed.
func TestRedisConfLoads(t *testing.T) {
	text, err := os.ReadFile("/etc/redis/redis.conf")
	if err != nil {
		need.Missing(t, "Redis' own redis.conf: %v", err)
	}
	if _, _, err := Load([]string{"-"}, strings.NewReader(string(text))); err != nil {
		t.Error(err)
	}
}

func TestRenameError(t *testing.T) {
	s, _, err := Load([]string{"-"}, strings.NewReader("port 1\nrename-command nosuch x\n"))
	if err != nil {
		t.Fatal(err)
	}
	const want = "*** FATAL CONFIG FILE ERROR (Redoubt) ***\nReading the configuration file, at line 2\n" +
		">>> 'rename-command nosuch x'\nNo such command in rename-command"
	if got := s.Renames()[0].Error("No such command in rename-command").Error(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestFileLimit(t *testing.T) {
	for _, c := range []struct {
		size int
		want string
	}{
		{fileBytesMax, "<nil>"},
		{fileBytesMax + 1, "Reading config from stdin: the configuration is larger than 16777216 bytes"},
	} {
		_, _, err := Load([]string{"-"}, strings.NewReader("#"+strings.Repeat("x", c.size-1)))
		if got := fmt.Sprint(err); got != c.want {
			t.Errorf("%d bytes: %s, want %s", c.size, got, c.want)
		}
	}
}

// TestIncludeDepth builds a chain of files: the deepest that is allowed is read, one deeper is
// refused.
func TestIncludeDepth(t *testing.T) {
	dir := t.TempDir()
	name := func(i int) string { return filepath.Join(dir, fmt.Sprint(i)) }
	for i := range includeDepthMax + 1 {
		if err := os.WriteFile(name(i), []byte("include "+name(i+1)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(name(includeDepthMax), []byte("timeout 5\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s, _, err := Load([]string{name(0)}, nil)
	if err != nil || s.Int("timeout") != 5 {
		t.Errorf("%d levels of includes: %v", includeDepthMax, err)
	}
	if _, _, err := Load([]string{"--include", name(0)}, nil); err == nil || !strings.HasSuffix(err.Error(), errIncludeTooDeep.Error()) {
		t.Errorf("%d levels of includes: %v, want %v", includeDepthMax+1, err, errIncludeTooDeep)
	}
}
