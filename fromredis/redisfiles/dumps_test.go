package redisfiles

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const seedText = "Redis' dump" // as long as the node's dumps from revision 10 to 99

// comparison does the same to a node and to a model of a node without keep-redis-files, which
// writes a dump only at SAVE.
type comparison struct {
	*testNode
	plain    map[string]string // the model's dumps by name
	wasMoved bool              // a job has moved the model's seed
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
	{"mv while stopped", func(c *comparison) { c.must(c.Stop(StopDefault)); c.rotate(); c.start() }},
	{"restart", func(c *comparison) { c.must(c.Stop(StopDefault)); c.start() }},
	{"SHUTDOWN SAVE", func(c *comparison) { c.must(c.Stop(StopSave)); c.start() }},
	{"crash", func(c *comparison) { c.start() }},
	{"full disk", func(c *comparison) { c.Release(1) }},
	{"full disk and crash", func(c *comparison) { c.Release(1); c.start() }},
}

func (c *comparison) saveAs(name string) {
	c.setDumpName(name)
	c.must(c.Save())
	c.setDumpName("dump.rdb")
	c.plain[name] = "a client's"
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
	c.plain["dump.rdb"] = "a client's"
}

// rotate does nothing unless the model has a dump. Only the node has one after a save point that
// follows a move.
func (c *comparison) rotate() {
	dump, exists := c.plain["dump.rdb"]
	if !exists {
		return
	}
	c.must(os.Rename(filepath.Join(c.root, "dump.rdb"), filepath.Join(c.root, "previous.rdb")))
	c.plain["previous.rdb"] = dump
	c.wasMoved = c.wasMoved || dump == seedText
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

// dumps returns the contents of all RDB files.
func (c *comparison) dumps() (texts []string) {
	c.must(fs.WalkDir(os.DirFS(c.root), ".", func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".rdb") {
			texts = append(texts, c.read(path))
		}
		return err
	}))
	return texts
}

// checkSpace asserts that the next SAVE has the space that it has in the model.
func (c *comparison) checkSpace() {
	c.onExport = func() error {
		count := len(c.dumps()) - int(c.ReleasableBytes())/len(seedText)
		c.want(fmt.Sprintf("%d dumps that cannot be deleted fit the model's %v", count, c.plain), count <= len(c.plain), true)
		return errInjected
	}
	c.want("the error of SAVE", c.Save(), errInjected)
	c.onExport = nil
}

// checkData asserts that a full disk leaves each dump of the model, or a later one in its place.
func (c *comparison) checkData() {
	c.Release(1)
	for name, text := range c.plain {
		if text == seedText && !c.wasMoved {
			c.want("the seed exists", slices.Contains(c.dumps(), seedText), true)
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
		for _, step := range steps {
			c.position.Revision++
			step.run(c)
		}
		c.checkSpace()
		c.checkData()
	})
}

// It runs all sequences of up to three actions, or two with -short, and some longer ones.
func TestFullDiskIsNoWorseThanWithoutKeepRedisFiles(t *testing.T) {
	lengthMax, randomCount := 3, 500
	if testing.Short() {
		lengthMax, randomCount = 2, 30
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

func TestMoveOfAFarSmallerDumpReleasesOnlyASupersededSeed(t *testing.T) {
	const seedText, commands = "Redis' dump of much more data", "a lot of commands"
	const byRedoubt = "REDIS0009\xfa\x0bredoubt-ver"
	for _, c := range []struct {
		name, seed, aof, imported string
		hasSkipped, isUpgrade     bool
		isSuperseded              bool
	}{
		{name: "imported", seed: seedText, imported: "dump.rdb", isSuperseded: true},
		{name: "imported in part", seed: seedText, imported: "dump.rdb", hasSkipped: true},
		{name: "next to an imported AOF", seed: seedText, aof: commands, imported: "appendonly.aof", isSuperseded: true},
		{name: "next to an AOF imported in part", seed: seedText, aof: commands, imported: "appendonly.aof", hasSkipped: true},
		{name: "next to a far smaller AOF", seed: seedText, aof: "SET", imported: "appendonly.aof"},
		{name: "after an import of other files", seed: seedText, aof: commands, imported: "other.rdb"},
		{name: "of an earlier release", seed: byRedoubt, isUpgrade: true, isSuperseded: true},
		{name: "of Redis at an upgrade", seed: seedText, isUpgrade: true},
		{name: "of a lost group", seed: byRedoubt},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(t, "--appendonly yes")
			n.put("dump.rdb", c.seed, "appendonly.aof", c.aof)
			if c.isUpgrade {
				n.put("raft/log", "", "data/store", "")
			}
			imported := Import{HasSkipped: c.hasSkipped}
			if c.imported != "" {
				imported.Path = filepath.Join(n.root, c.imported)
			}
			n.startWith(imported)
			n.must(n.Stop(StopSave))
			n.start()
			n.must(os.Remove(filepath.Join(n.root, "dump.rdb")))
			n.must(n.Save())
			n.Release(1)
			n.want("the seed exists", len(n.glob(asidePrefix+"*/dump.rdb")) == 1, !c.isSuperseded)
		})
	}
}

func TestFullDiskMovesADumpBackOnlyInTheFirstWeek(t *testing.T) {
	for _, days := range []time.Duration{0, 7, 9} {
		for _, event := range []string{"a check", "a crash", "a stop"} {
			for _, flags := range []string{"", "--save"} {
				for _, text := range []string{seedText, "a backup\xfa\x0bredoubt-ver"} {
					t.Run(fmt.Sprintf("%q, %d days, %s %s", text, days, event, flags), func(t *testing.T) {
						checkMoveBack(newNode(t, flags), text, days*24*time.Hour, event)
					})
				}
			}
		}
	}
}

func checkMoveBack(n *testNode, text string, age time.Duration, event string) {
	if text == seedText {
		n.put("dump.rdb", text)
		n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	} else {
		n.start()
		n.put("dump.rdb", text)
	}
	n.must(n.Stop(StopSave))
	n.start()
	n.record.AsideDumps[0].Since = time.Now().Add(-age)
	n.allowRelease(settingsOf(n.conf))
	n.want("freed bytes", n.Release(1), int64(len("revision 0")))
	n.want("bytes that are still to free", n.ReleasableBytes(), int64(0))
	n.onExport = func() error { return ErrNoSpace }
	if event == "a stop" {
		n.want("the error of the last save", n.Stop(StopDefault), ErrNoSpace)
	}
	if event != "a check" {
		n.start()
	}
	n.saveIfDue(time.Now())
	if age < 8*24*time.Hour {
		n.want("the dump", n.read("dump.rdb"), text)
	} else {
		n.want("the dump", n.read("dump.rdb"), "missing")
	}
	n.want("warns", n.warns("were deleted"), true)
	n.want("takes the seed for a restore", text == seedText && n.warns("does not serve"), false)

	n.onExport = nil
	n.saveIfDue(n.retry.notBefore)
	n.want("the dump once there is space", n.read("dump.rdb"), "revision 0")
	n.want("still warns", n.warns("were deleted"), false)
	n.wantAside(text)
}

func TestSeedThatTheOperatorMovesBackCountsAsChanged(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", seedText)
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.must(n.Stop(StopSave))
	n.must(os.Rename(filepath.Join(n.root, n.glob("*/dump.rdb")[0]), filepath.Join(n.root, "dump.rdb")))
	n.want("refuses", n.tryOpen() != nil, true)
}

func TestRestoredDumpProtectsNoSuccessor(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(n.Save())
	n.position.Revision++
	n.must(n.Stop(StopNoSave))
	n.must(os.Chtimes(filepath.Join(n.root, "dump.rdb"), time.Time{}, time.Now().Add(time.Hour)))
	n.start()
	n.must(n.Stop(StopSave))
	n.start()
	n.wantAside("revision 0")
	n.want("freed bytes", n.Release(1), int64(len("revision 1")))
}

func TestDumpOfAMembersEarlierGroupIsNeverDeleted(t *testing.T) {
	n := newNode(t, "")
	n.dumpEnd = "\xfa\x0bredoubt-ver"
	n.start()
	n.must(n.Save())
	n.position = Position{GroupID: 2, Revision: 1}
	n.start()
	n.must(n.Save())
	n.Release(1)
	n.wantAside("revision 0" + n.dumpEnd)
}

// A job resets a staging node each night: it deletes the node's data, and copies a new dump in.
func TestRepeatedImportsLeaveOneDumpOnAFullDisk(t *testing.T) {
	for _, flags := range []string{"", "--appendonly yes"} {
		c := &comparison{testNode: newNode(t, flags)}
		for night := range uint64(4) {
			c.must(os.RemoveAll(filepath.Join(c.root, "raft")))
			c.must(os.RemoveAll(filepath.Join(c.root, "data")))
			c.put("dump.rdb", fmt.Sprint("of night ", night))
			c.position = Position{GroupID: 1 + night}
			c.startWith(Import{Path: filepath.Join(c.root, "dump.rdb")})
			c.must(c.Stop(StopSave))
		}
		c.start()
		c.Release(1)
		c.want("the dumps with "+flags, fmt.Sprint(c.dumps()), "[of night 3]")
	}
}

func TestUnreadSeedOutlastsALaterImport(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", seedText, "raft/log", "", "data/store", "")
	n.start()
	n.must(n.Stop(StopSave))
	n.put(importMarker, "")
	n.position.GroupID++
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.must(n.Save())
	n.Release(1)
	n.wantAside(seedText)
}

// Neither import is a replacement of the seed.
func TestSeedOutlastsAnImportOfItselfOrOfTheNodesDump(t *testing.T) {
	for _, isOfItself := range []bool{false, true} {
		n := newNode(t, "")
		imported := Import{Path: filepath.Join(n.root, "dump.rdb")}
		n.put("dump.rdb", seedText)
		n.startWith(imported)
		n.must(n.Stop(StopSave))
		if isOfItself {
			n.put("dump.rdb", seedText)
			imported.HasSkipped = true
		}
		n.put(importMarker, "")
		n.position.GroupID++
		n.startWith(imported)
		n.must(n.Save())
		n.Release(1)
		n.wantAside(seedText)
	}
}

func TestSaveWithoutSpaceNamesTheFolderOfTheSeed(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", seedText)
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.must(n.Stop(StopSave))
	n.start()
	folder := n.glob(asidePrefix + "*")[0]
	n.want("warns while there is space", n.warns(folder), false)
	n.onExport = func() error { return ErrNoSpace }
	n.want("the error of SAVE", n.Save(), ErrNoSpace)
	n.want("warns", n.warns(folder), true)
}

func TestCrashDuringASavePointProtectsNoDump(t *testing.T) {
	for step, err := 1, errInjected; err != nil; step++ {
		n := newNode(t, "")
		n.start()
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		n.position.Revision, n.afterStep = 1, failAt(step)
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		err = n.saveErr
		n.start()
		n.must(n.Stop(StopSave))
		n.start()
		n.Release(1)
		n.want("the dump on a full disk", n.read("dump.rdb"), "missing")
	}
}

func TestReleasedDumpIsNotWrittenWhileAClientFetchesACopy(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(n.Stop(StopSave))
	n.start()
	n.Release(1)
	for _, want := range []string{"missing", "revision 0"} {
		n.isSending = want == "missing"
		n.saveIfDue(time.Now().Add(time.Hour))
		n.want("the dump", n.read("dump.rdb"), want)
	}
}

// Redis started with an empty AOF next to its dump, so only that dump has the data.
func TestFarLargerSeedOutlastsAMoveOfTheDump(t *testing.T) {
	large := strings.Repeat("only here ", 3)
	n := newNode(t, "--appendonly yes")
	n.put("dump.rdb", large, "appendonly.aof", "", "data/unrelated", "")
	n.startWith(Import{Path: filepath.Join(n.root, "appendonly.aof")})
	n.saveIfDue(time.Now().Add(time.Hour))
	for range 2 {
		n.must(os.Rename(filepath.Join(n.root, "dump.rdb"), filepath.Join(n.root, "previous.rdb")))
		n.must(n.Save())
		n.must(n.Save())
		n.Release(1)
		n.wantAside(large)
	}

	n.position.Revision = 1e9 // the data have grown
	n.must(n.Save())
	n.must(os.Remove(filepath.Join(n.root, "dump.rdb")))
	n.must(n.Save())
	n.Release(1)
	n.want("dumps that are set aside", len(n.glob(asidePrefix+"*/dump.rdb")), 0)
}

func TestSeedIsReleasedAfterAnotherProgramHasOverwrittenTheDump(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", seedText, "data/unrelated", "")
	n.start()
	n.must(n.Stop(StopSave))
	n.start()
	n.put("dump.rdb", "by redis-cli --rdb")
	n.saveIfDue(time.Now())
	n.want("freed bytes", n.Release(1), int64(len(seedText)))
	n.want("the dump", n.read("dump.rdb"), "by redis-cli --rdb")
}

func TestSeedThatIsCopiedInAtEachStartupTakesNoSpaceAfterSave(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.put("data/unrelated", "")
	for range 3 {
		n.put("dump.rdb", seedText)
		n.start()
		n.must(n.RewriteAOF())
		n.Release(1)
		n.want("the dump on a full disk", n.read("dump.rdb"), seedText)
		n.must(n.Save())
		n.Release(1)
		n.want("dumps that are set aside", len(n.glob(asidePrefix+"*/dump.rdb")), 0)
		n.must(n.Stop(StopDefault))
	}
}
