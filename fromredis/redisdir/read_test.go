package redisdir

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/test/lib/redistest"
)

// files writes files, by name, into a new folder.
func files(t *testing.T, texts map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range texts {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// dump is an RDB file with one string in database 0.
func dump(t *testing.T, key, value string) string {
	t.Helper()
	var b bytes.Buffer
	w := rdb.NewWriter(&b, rdb.Version)
	w.Database(0, 1, 0)
	if err := w.Key(rdb.Key{Name: []byte(key), Value: &rdb.Value{Type: rdb.String, String: []byte(value)}}); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func read(s *Source, now int64) (lines []string, r Report, err error) {
	r, err = s.Read(now, nil, func(c Command) error {
		lines = append(lines, fmt.Sprintf("%d %s", c.DB, bytes.Join(c.Args, []byte(" "))))
		return nil
	})
	return lines, r, err
}

func TestFind(t *testing.T) {
	base, incr, manifest := dump(t, "base", "1"), redistest.Commands("SET incr 2"),
		"file a.1.base.rdb seq 1 type b\nfile a.0.incr.aof seq 0 type h\nfile a.1.incr.aof seq 1 type i\n"
	parts := map[string]string{"appendonlydir/a.manifest": manifest, "appendonlydir/a.1.base.rdb": base, "appendonlydir/a.1.incr.aof": incr}
	with := func(name, text string) map[string]string {
		all := map[string]string{name: text}
		for k, v := range parts {
			all[k] = v
		}
		return all
	}
	for name, c := range map[string]struct {
		files      map[string]string
		appendOnly bool
		want       []string
		ignored    int
	}{
		"nothing":                     {nil, true, nil, 0},
		"a dump":                      {map[string]string{"dump.rdb": dump(t, "a", "1")}, false, []string{"0 SET a 1"}, 0},
		"a dump, though appendonly":   {map[string]string{"dump.rdb": dump(t, "a", "1")}, true, []string{"0 SET a 1"}, 0},
		"parts":                       {parts, true, []string{"0 SET base 1", "0 SET incr 2"}, 0},
		"parts that are switched off": {parts, false, nil, 1},
		"a part with a space in its name": {map[string]string{
			"appendonlydir/a.manifest": "file \"a b.1.base.rdb\" seq 1 type b\n", "appendonlydir/a b.1.base.rdb": base,
		},
			true, []string{"0 SET base 1"}, 0},
		"parts and a dump":               {with("dump.rdb", dump(t, "a", "1")), true, []string{"0 SET base 1", "0 SET incr 2"}, 1},
		"a dump and parts, switched off": {with("dump.rdb", dump(t, "a", "1")), false, []string{"0 SET a 1"}, 1},
		"one file of old": {map[string]string{"a": dump(t, "a", "1") + redistest.Commands("SELECT 3", "DEL a")}, true,
			[]string{"0 SET a 1", "3 DEL a"}, 0},
		"an empty file": {map[string]string{"a": "", "dump.rdb": ""}, true, nil, 0},
	} {
		s, ignored, err := Find(files(t, c.files), FileNames{
			RDBFile: "dump.rdb", AppendOnly: c.appendOnly, AppendFile: "a", AppendDir: "appendonlydir",
		})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var got []string
		if s != nil {
			if got, _, err = read(s, 0); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		if !slices.Equal(got, c.want) || len(ignored) != c.ignored {
			t.Errorf("%s: %q, %q ignored; want %q, %d ignored", name, got, ignored, c.want, c.ignored)
		}
	}
}

func TestBadManifest(t *testing.T) {
	for _, text := range []string{
		"file ../a type b\n", "file a type x\n", "file a type bi\n", "file \"a type b\n", "seq 1 type b\n", "\n", "file a type h\n",
	} {
		dir := files(t, map[string]string{"appendonlydir/a.manifest": text})
		if s, _, err := Find(dir, FileNames{AppendOnly: true, AppendFile: "a", AppendDir: "appendonlydir", RDBFile: "d"}); err == nil {
			t.Errorf("%q gives %v", text, s)
		}
	}
}

// An append-only file ends wherever redis-server was stopped. Its whole commands count, and half a
// transaction does not.
func TestLogCutOff(t *testing.T) {
	whole := "#TS:1700000000\r\n" + redistest.Commands("SET a 1", "MULTI", "SET b 2", "SET c 3", "EXEC", "SET d 4")
	ends := map[int]int{} // commands that are whole, by where the file ends
	ends[strings.Index(whole, "*1\r\n$5\r\nMULTI")] = 1
	ends[strings.Index(whole, "*3\r\n$3\r\nSET\r\n$1\r\nd")] = 3
	ends[len(whole)] = 4
	want := 0
	for n := 1; n <= len(whole); n++ {
		if w, ok := ends[n]; ok {
			want = w
		}
		s := SingleFile(filepath.Join(files(t, map[string]string{"a": whole[:n]}), "a"))
		got, r, err := read(s, 0)
		if err != nil || len(got) != want {
			t.Fatalf("the first %d bytes give %q, %v; want %d commands", n, got, err, want)
		}
		if _, clean := ends[n]; clean != (r.TruncatedAt == "") && n > 16 {
			t.Errorf("the first %d bytes are said to be cut off: %q", n, r.TruncatedAt)
		}
	}
}

func TestDamageIsNamed(t *testing.T) {
	good := redistest.Commands("SET a 1")
	for name, c := range map[string]struct{ text, want string }{
		"a log":          {good + "garbage" + good, fmt.Sprintf("at byte %d", len(good))},
		"a dump":         {dump(t, "a", "1")[:15] + "\xfe\xfe\xfe\xfe", "at byte"},
		"a wrong length": {"*1\r\n$3\r\nPING\n" + good, "at byte 0"},
		"neither":        {"hello", "at byte"},
		"a huge length":  {"*1\r\n$99999999999\r\n", "at byte 0"},
		"a foreign dump": {"REDIS9999xxxxxxxx", "version"},
	} {
		path := filepath.Join(files(t, map[string]string{"f": c.text}), "f")
		if _, _, err := read(SingleFile(path), 0); err == nil || !strings.Contains(err.Error(), c.want) ||
			!strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v, want %q and the file's name in it", name, err, c.want)
		}
	}
}

func TestReaderStops(t *testing.T) {
	stop := errors.New("stop")
	s := SingleFile(filepath.Join(files(t, map[string]string{"f": redistest.Commands("SET a 1", "SET b 2")}), "f"))
	if _, err := s.Read(0, nil, func(Command) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("%v, want the receiver's error", err)
	}
}

// Large collections are emitted in pieces, with their deadlines, because the size of a request is
// limited.
func TestPieces(t *testing.T) {
	var b bytes.Buffer
	w := rdb.NewWriter(&b, rdb.VersionFields)
	w.Database(2, 2, 2)
	var items [][]byte
	var fields []rdb.Field
	for i := range 3000 {
		items = append(items, bytes.Repeat([]byte{byte('a' + i%26)}, 1000))
		fields = append(fields, rdb.Field{
			Name: fmt.Appendf(nil, "f%d", i), Value: items[i], Deadline: int64(i%1000) / 999 * 5_000_000_000_000,
		})
	}
	for _, k := range []rdb.Key{
		{DB: 2, Name: []byte("l"), Deadline: 4_000_000_000_000, Value: &rdb.Value{Type: rdb.List, List: items}},
		{DB: 2, Name: []byte("h"), Value: &rdb.Value{Type: rdb.Hash, Hash: fields}},
	} {
		if err := w.Key(k); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	_, err := SingleFile(filepath.Join(files(t, map[string]string{"f": b.String()}), "f")).Read(0, nil, func(c Command) error {
		size := 0
		for _, a := range c.Args {
			size += len(a)
		}
		if size > pieceBytes+2000 || c.DB != 2 {
			t.Errorf("%s of database %d has %d bytes", c.Args[0], c.DB, size)
		}
		counts[string(c.Args[0])] += len(c.Args) - 2
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if want := map[string]int{"DEL": 0, "RPUSH": 3000, "HSET": 6000, "PEXPIREAT": 1,
		"HPEXPIREAT": 3 * 4}; fmt.Sprint(counts) != fmt.Sprint(want) {
		t.Errorf("%v, want %v", counts, want)
	}
}

func FuzzLog(f *testing.F) {
	f.Add([]byte(redistest.Commands("SET a 1", "MULTI", "DEL a", "EXEC")))
	f.Add([]byte("#TS:1\r\n*1\r\n$4\r\nPING\r\n"))
	f.Add([]byte("*3\r\n$3\r\nSET\r\n$-1\r\n"))
	path := filepath.Join(f.TempDir(), "f")
	f.Fuzz(func(t *testing.T, text []byte) {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		total := 0
		_, err := SingleFile(path).Read(0, nil, func(c Command) error {
			for _, a := range c.Args {
				total += len(a)
			}
			return nil
		})
		if err == nil && len(text) > 0 && text[0] == '*' && total > len(text) {
			t.Errorf("%d bytes give %d", len(text), total)
		}
	})
}

// TestParts: each part begins in database 0, and only the last one may be cut off.
func TestParts(t *testing.T) {
	for tail, want := range map[string]string{"": "[3 DEL a 0 DEL b] <nil>", "*2\r\n": "not the last part"} {
		dir := files(t, map[string]string{"1": redistest.Commands("SELECT 3", "DEL a") + tail, "2": redistest.Commands("DEL b")})
		lines, _, err := read(&Source{
			files: []sourceFile{{path: filepath.Join(dir, "1")}, {path: filepath.Join(dir, "2"), mayBeTruncated: true}},
		}, 0)
		if got := fmt.Sprint(lines, err); !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// TestCommandsLoseNothing: a string keeps its deadline, and a score all its digits.
func TestCommandsLoseNothing(t *testing.T) {
	var got []string
	r := sourceReader{emitCommand: func(c Command) error {
		got = append(got, string(bytes.Join(c.Args, []byte(" "))))
		return nil
	}}
	err := errors.Join(
		r.emitKey(rdb.Key{Name: []byte("s"), Deadline: 5, Value: &rdb.Value{Type: rdb.String, String: []byte("v")}}),
		r.emitInPieces(rdb.Key{Name: []byte("z"), Value: &rdb.Value{
			Type: rdb.ZSet, ZSet: []rdb.Member{{Name: []byte("m"), Score: 1.0000000000000002}},
		}}))
	if want := []string{"SET s v PXAT 5", "DEL z", "ZADD z 1.0000000000000002 m"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}
