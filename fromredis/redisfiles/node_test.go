package redisfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	_ "github.com/redoubt-db/redoubt/test/lib/race"
)

const manifest = "appendonlydir/appendonly.aof.manifest"

var errInjected = errors.New("injected")

// testNode has data that are only a revision. Its dump is the text "revision N".
type testNode struct {
	*Keeper
	t          *testing.T
	root       string
	flags      []string
	position   Position
	isLoading  bool
	isDiskLow  bool // only one file fits
	isDiskFull bool // no file fits
	onExport   func() error
	fetchCount int
	saveErr    error // of the last save point, as INFO shows it
}

func newNode(t *testing.T, flags string) *testNode {
	n := &testNode{t: t, root: filepath.Join(t.TempDir(), "it's $(here)"), flags: strings.Fields(flags), position: Position{GroupID: 1}}
	n.must(os.Mkdir(n.root, 0o700))
	return n
}

func (n *testNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) load() *conf.Set {
	set, _, err := conf.Load(append([]string{"--keep-redis-files", "yes", "--dir", n.root}, n.flags...), nil)
	n.must(err)
	return set
}

func (n *testNode) tryOpen() (err error) {
	n.Keeper, err = Open(n.load(), slog.New(slog.DiscardHandler))
	return err
}

// startWith runs no goroutine, so a test calls saveIfDue itself.
func (n *testNode) startWith(imported Import) {
	n.t.Helper()
	n.must(n.tryOpen())
	n.beginWith(imported)
}

func (n *testNode) beginWith(imported Import) {
	n.put("raft/log", "the log", "data/store", "the store")
	n.begin(Node{
		Position:    func() (Position, bool) { return n.position, !n.isLoading },
		OnSavePoint: n.onSavePoint,
		Export: func(files []*os.File, _ Trigger) (string, error) {
			if n.isDiskFull || n.isDiskLow && len(files) > 1 {
				return "", ErrNoSpace
			}
			for _, f := range files {
				fmt.Fprint(f, "revision ", n.position.Revision)
			}
			if n.onExport != nil {
				return "", n.onExport()
			}
			return "", nil
		},
	}, imported)
}

func (n *testNode) onSavePoint(isDumpDue bool) func(error) {
	return func(err error) {
		if isDumpDue || err == nil {
			n.saveErr = err
		}
	}
}

func (n *testNode) start() { n.t.Helper(); n.startWith(Import{}) }

// put takes pairs of a name and a content.
func (n *testNode) put(pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		path := filepath.Join(n.root, pair[0])
		n.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(pair[1]), 0o600)))
	}
}

func (n *testNode) putRedisFiles() {
	n.put("dump.rdb", "old dump", "appendonlydir/appendonly.aof.1.base.rdb", "old base",
		"appendonlydir/appendonly.aof.1.incr.aof", "+commands",
		manifest, "file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n")
}

func (n *testNode) putAOF(base string) {
	n.put("appendonlydir/appendonly.aof.1.base.rdb", base, "appendonlydir/appendonly.aof.1.incr.aof", "",
		manifest, "file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n")
}

// fetch returns a copy that the node has sent to a client.
func (n *testNode) fetch() string {
	n.fetchCount++
	text := fmt.Sprintf("revision %d \xff%08d", n.position.Revision, n.fetchCount)
	n.NoteExport(strings.NewReader(text), int64(len(text)))
	return text
}

// runAdvice runs the printed command for one of the choices of a refusal.
func (n *testNode) runAdvice(refusal error, choice string) {
	command := regexp.MustCompile(choice + `: +(.*)`).FindStringSubmatch(refusal.Error())[1]
	n.must(exec.Command("sh", "-ec", command).Run())
}

func (n *testNode) read(path ...string) string {
	text, err := os.ReadFile(filepath.Join(n.root, filepath.Join(path...)))
	if err != nil {
		return "missing"
	}
	return string(text)
}

// readAOF joins the parts that the manifest in a folder names.
func (n *testNode) readAOF(folder string) (text string) {
	for _, m := range regexp.MustCompile(`file (\S+)`).FindAllStringSubmatch(n.read(folder, manifest), -1) {
		text += n.read(folder, "appendonlydir", m[1])
	}
	return text
}

func (n *testNode) glob(pattern string) []string {
	names, _ := fs.Glob(os.DirFS(n.root), pattern)
	return names
}

func (n *testNode) want(what string, got any, allowed ...any) {
	n.t.Helper()
	if !slices.Contains(allowed, got) {
		n.t.Fatalf("%s = %v, want one of %v", what, got, allowed)
	}
}

func (n *testNode) wantAside(dump string) {
	n.t.Helper()
	hasDump := func(folder string) bool { return n.read(folder, "dump.rdb") == dump }
	n.want(dump+" is set aside", slices.ContainsFunc(n.glob(asidePrefix+"*"), hasDump), true)
}

func (n *testNode) warns(text string) bool {
	return strings.Contains(strings.Join(n.Warnings(), "\n"), text)
}

func failAt(step int) func() error {
	return func() error {
		step--
		if step == 0 {
			return errInjected
		}
		return nil
	}
}
