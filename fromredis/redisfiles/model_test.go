package redisfiles

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

const seedText = "Redis' dump" // as long as the node's dumps from revision 10 to 99

// A later dump may stand in for a file of the model that a client has asked for, or has moved.
const replaceable = "a client's"

// comparison does the same to a node and to a model of a node without keep-redis-files, which
// writes a dump only at SAVE.
type comparison struct {
	*testNode
	plain map[string]string // the model's dumps, and the base of its AOF, by name

	isFullAtImport bool
}

type action struct {
	name string
	run  func(*comparison)
}

var actions = []action{
	{"save point", func(c *comparison) { c.saveIfDue(time.Now().Add(2 * time.Hour)) }},
	{"SAVE", func(c *comparison) { c.saveAs("dump.rdb") }},
	{"SAVE under another name", func(c *comparison) { c.saveAs("backup.rdb") }},
	{"failed SAVE", (*comparison).failSave},
	{"redis-cli --rdb", (*comparison).fetchDump},
	{"mv", (*comparison).rotate},
	{"mv during a save point", (*comparison).rotateDuringSave},
	{"mv while stopped", func(c *comparison) { c.stop(StopDefault); c.rotate(); c.start() }},
	{"restart", func(c *comparison) { c.stop(StopDefault); c.start() }},
	{"SHUTDOWN SAVE", func(c *comparison) { c.stop(StopSave); c.start() }},
	{"crash", func(c *comparison) { c.start() }},
	{"full disk", func(c *comparison) { c.Release(1) }},
	{"full disk and crash", func(c *comparison) { c.Release(1); c.start() }},
	{"ln -sf", (*comparison).linkDump},
	{"rm -r appendonlydir", func(c *comparison) { c.removeAOF(); c.saveIfDue(time.Now()) }},
	{"reset", func(c *comparison) { c.reset() }},
	{"reset to a new dump", func(c *comparison) { c.reset(c.copyDump) }},
	{"reset to a new dump alone", func(c *comparison) { c.reset(c.removeAOF, c.copyDump) }},
	{"reset to the seed alone", func(c *comparison) { c.reset(c.removeAOF, c.copySeed) }},
	{"reset to a new AOF", func(c *comparison) { c.reset(c.removeAOF, c.copyAOF) }},
	{"reset to new files", func(c *comparison) { c.reset(c.removeAOF, c.copyDump, c.copyAOF) }},
	{"reset to nothing", func(c *comparison) { c.reset(c.removeAOF, c.removeDump) }},
}

func (c *comparison) linkDump() {
	target := filepath.Join(c.t.TempDir(), "elsewhere")
	c.must(os.WriteFile(target, []byte("elsewhere"), 0o600))
	c.removeDump()
	c.must(os.Symlink(target, filepath.Join(c.root, "dump.rdb")))
}

func (c *comparison) removeDump() {
	c.must(datadir.Remove(c.root, "dump.rdb"))
	delete(c.plain, "dump.rdb")
}

func (c *comparison) removeAOF() {
	c.must(datadir.Remove(c.root, "appendonlydir"))
	delete(c.plain, manifest)
}

func (c *comparison) copySeed() { c.replaceDump(seedText) }

func (c *comparison) copyDump() { c.replaceDump(fmt.Sprintf("a dump %04d", c.position.Revision)) }

func (c *comparison) replaceDump(text string) {
	c.removeDump()
	c.put("dump.rdb", text)
	c.plain["dump.rdb"] = text
}

func (c *comparison) copyAOF() {
	c.plain[manifest] = fmt.Sprintf("a base %04d", c.position.Revision)
	c.putAOF(c.plain[manifest])
}

// reset deletes the node's data, and lets it import what it then finds.
func (c *comparison) reset(job ...func()) {
	c.stop(StopDefault)
	c.must(datadir.Remove(c.root, datadir.Raft, datadir.Data))
	for _, step := range job {
		step()
	}
	c.must(c.tryOpen())
	var imported Import
	if c.read(manifest) != "missing" {
		imported.Path = filepath.Join(c.root, "appendonlydir")
	} else if c.read("dump.rdb") != "missing" {
		imported.Path = filepath.Join(c.root, "dump.rdb")
		delete(c.plain, manifest) // a restored dump displaces the AOF
	}
	if c.isFullAtImport {
		before := c.readAOF(".") + c.read("dump.rdb")
		c.Release(1)
		c.want("the files to import on a full disk", c.readAOF(".")+c.read("dump.rdb"), before)
		c.wantSpace(strings.Count(before, "revision")) // the import may need the node's last copies
	}
	c.position.GroupID++
	c.beginWith(imported)
}

// stop accepts that a link is not replaced.
func (c *comparison) stop(mode StopMode) {
	err := c.Stop(mode)
	if !isSymlink(filepath.Join(c.root, "dump.rdb")) {
		c.must(err)
	}
}

func (c *comparison) saveAs(name string) {
	c.setDumpName(name)
	c.must(c.Save())
	c.setDumpName("dump.rdb")
	c.plain[name] = replaceable
}

func (c *comparison) failSave() {
	c.onExport = func() error {
		c.Release(1)
		return ErrNoSpace
	}
	c.want("the error of SAVE", c.Save(), ErrNoSpace)
	c.onExport = nil
}

func (c *comparison) fetchDump() {
	text := fmt.Sprintf("by\xffsum %04d", c.position.Revision)
	onSent := c.NoteExport(strings.NewReader(text), int64(len(text)))
	c.put("dump.rdb", text)
	onSent()
	c.saveIfDue(time.Now())
	if !isSymlink(filepath.Join(c.root, "dump.rdb")) {
		c.plain["dump.rdb"] = replaceable
	}
}

// rotate does nothing unless the model has a dump. Only the node has one after a save point that
// follows a move.
func (c *comparison) rotate() {
	if _, exists := c.plain["dump.rdb"]; !exists {
		return
	}
	c.must(os.Rename(filepath.Join(c.root, "dump.rdb"), filepath.Join(c.root, "previous.rdb")))
	c.plain["previous.rdb"] = replaceable
	delete(c.plain, "dump.rdb")
}

func (c *comparison) rotateDuringSave() {
	c.onExport = func() error {
		c.rotate()
		return nil
	}
	c.saveIfDue(time.Now().Add(2 * time.Hour))
	c.onExport = nil
}

// dumps returns the contents of all RDB files that take space.
func (c *comparison) dumps() (texts []string) {
	textsByInode := map[uint64]string{}
	c.must(fs.WalkDir(os.DirFS(c.root), ".", func(path string, entry fs.DirEntry, err error) error {
		if info, _ := entry.Info(); strings.HasSuffix(path, ".rdb") && entry.Type().IsRegular() {
			textsByInode[info.Sys().(*syscall.Stat_t).Ino] = c.read(path)
		}
		return err
	}))
	return slices.Sorted(maps.Values(textsByInode))
}

func (c *comparison) wantSpace(extraCount int) {
	c.want(fmt.Sprintf("%q fit the model's %q", c.dumps(), c.plain), len(c.dumps()) <= len(c.plain)+extraCount, true)
}

// checkSpace asserts that the next SAVE has the space that it has in the model.
func (c *comparison) checkSpace() {
	c.onExport = func() error {
		c.Release(1)
		c.wantSpace(0)
		return errInjected
	}
	c.want("the error of SAVE", c.Save(), errInjected)
	c.onExport = nil
}

// checkData asserts that a full disk leaves each file of the model, or a later one in its place.
func (c *comparison) checkData() {
	c.Release(1)
	for name, text := range c.plain {
		if text != replaceable {
			c.want(text+" exists", slices.Contains(c.dumps(), text), true)
		}
		c.want(name+" exists", c.read(name) != "missing", true)
	}
	c.saveIfDue(time.Now().Add(2 * time.Hour))
	if _, exists := c.plain["dump.rdb"]; exists {
		c.want("dump.rdb exists once there is space", c.read("dump.rdb") != "missing", true)
	}
}

func compare(t *testing.T, flags, origin string, steps []action) {
	name := strings.TrimSpace(origin + " " + flags)
	for _, step := range steps {
		name += ", " + step.name
	}
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		c := &comparison{testNode: newNode(t, flags), plain: map[string]string{"dump.rdb": seedText}}
		c.position.Revision = 10
		c.put("dump.rdb", seedText)
		var imported Import
		if origin == "import" {
			imported.Path = filepath.Join(c.root, "dump.rdb")
		} else {
			c.put("raft/log", "", "data/store", "")
		}
		c.startWith(imported)
		for i, step := range steps {
			c.position.Revision++
			c.isFullAtImport = i == len(steps)-1
			step.run(c)
		}
		c.checkSpace()
		c.checkData()
	})
}

var modelLength = flag.Int("model-length", 2, "the length up to which all sequences of actions run")

// It runs all short sequences of actions, and some longer ones. -model-length 3 takes minutes.
func TestFullDiskIsNoWorseThanWithoutKeepRedisFiles(t *testing.T) {
	lengthMax, randomCount := *modelLength, 700
	if testing.Short() {
		randomCount = 30
	}
	sequences := [][]action{nil}
	for i := 0; len(sequences[i]) < lengthMax; i++ {
		for _, a := range actions {
			sequences = append(sequences, append(slices.Clone(sequences[i]), a))
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range randomCount {
		steps := make([]action, 3+random.IntN(6))
		for i := range steps {
			steps[i] = actions[random.IntN(len(actions))]
		}
		sequences = append(sequences, steps)
	}
	for i, steps := range sequences {
		for j, flags := range []string{"", "--save", "--appendonly yes"} {
			compare(t, flags, []string{"import", "upgrade"}[(i+j)%2], steps)
		}
	}
}
