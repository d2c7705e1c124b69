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

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// TestModel lets a node, a job and a disk act in a random order, and checks what a user needs:
//
//   - No file of another program ever vanishes.
//   - The data under the dump's name never get older, unless a job has put them there.
//   - A save that succeeds leaves the current data, and one that does not fit leaves no dump.
//   - The node starts, unless Redis would read a file that a job has put in place.
func TestModel(t *testing.T) {
	for i, flags := range []string{"--appendonly no", "--save --appendonly no", "--appendonly yes", "--save --appendonly yes"} {
		for seed := range uint64(12) {
			t.Run(fmt.Sprintf("%s/%d", flags, seed), func(t *testing.T) {
				t.Parallel()
				m := &model{testNode: newNode(t, flags), random: rand.New(rand.NewPCG(seed, uint64(i))), now: time.Now()}
				m.run(60)
			})
		}
	}
}

type model struct {
	*testNode
	random *rand.Rand
	now    time.Time

	foreign       []string // the contents that must exist somewhere
	undecided     []string // those that a job has put in place, and that no operator has chosen to ignore
	mayBeRestored string   // a fetched dump that SHUTDOWN NOSAVE has protected
	dumpText      string   // at the last check
	revisionMin   uint64   // the newest that the dump has had
}

func (m *model) run(steps int) {
	m.putRedisFiles()
	m.foreign, m.dumpText = []string{"old dump", "old base", "+commands"}, "old dump"
	m.start()
	actions := []struct {
		name string
		run  func()
	}{
		{"write", func() { m.position.Revision++ }},
		{"write", func() { m.position.Revision++ }},
		{"SAVE", m.saveByClient},
		{"BGREWRITEAOF", func() { _ = m.RewriteAOF() }},
		{"save point", m.passSavePoint},
		{"crash in a save", func() { m.afterStep = failAt(1 + m.random.IntN(9)); m.passSavePoint(); m.restart() }},
		{"crash", m.restart},
		{"stop", m.stopAndRestart},
		{"resize the disk", func() { m.isDiskLow, m.isDiskFull = m.random.IntN(3) == 0, m.random.IntN(3) == 0 }},
		{"release", func() { m.Release(1) }},
		{"put a dump", func() { m.replace("dump.rdb", m.newForeign()) }},
		{"put an AOF", m.replaceAOF},
		{"fetch", func() { m.replace("dump.rdb", m.fetch()) }},
		{"remove the dump", func() { m.remove("dump.rdb") }},
	}
	for range steps {
		action := actions[m.random.IntN(len(actions))]
		m.t.Log(action.name)
		action.run()
		m.check()
	}
}

func (m *model) passSavePoint() {
	m.now = m.now.Add(2 * time.Hour)
	m.saveIfDue(m.now)
}

func (m *model) saveByClient() {
	m.want("SAVE has failed", m.Save() != nil, m.isDiskFull)
	want := fmt.Sprint("revision ", m.position.Revision)
	if m.isDiskFull {
		want = "missing"
	}
	m.want("the dump after SAVE", m.read("dump.rdb"), want)
}

func (m *model) stopAndRestart() {
	mode := StopDefault + StopMode(m.random.IntN(3))
	_ = m.Stop(mode) // the disk may be full
	if text := m.read("dump.rdb"); mode == StopNoSave && strings.Contains(text, "\xff") {
		m.mayBeRestored = text
	}
	m.restart()
}

func (m *model) restart() {
	m.check()
	text := m.read("dump.rdb")
	if aof := m.readAOF("."); slices.Contains(m.flags, "yes") && aof != "" && aof != "missing" {
		text = aof
	}
	err := m.tryOpen()
	if slices.Contains(m.undecided, text) {
		m.want("refused with "+text, err != nil, true)
	}
	if err != nil {
		m.want("has a reason for: "+err.Error(), m.hasUndecidedInPlace(), true)
		m.runAdvice(err, "this node's data")
		m.undecided = nil
	}
	m.start()
}

func (m *model) hasUndecidedInPlace() bool {
	return slices.ContainsFunc(append(m.glob("appendonlydir/*"), "dump.rdb"), func(name string) bool {
		return slices.Contains(m.undecided, m.read(name)) || m.mayBeRestored != "" && m.read(name) == m.mayBeRestored
	})
}

func (m *model) newForeign() string {
	text := fmt.Sprint("foreign ", m.random.Uint64())
	m.foreign, m.undecided = append(m.foreign, text), append(m.undecided, text)
	return text
}

// remove is the act of a job, which may destroy what it wants.
func (m *model) remove(name string) {
	text := m.read(name)
	m.foreign = slices.DeleteFunc(m.foreign, func(other string) bool { return other == text })
	m.must(datadir.Remove(m.root, name))
	m.dumpText = m.read("dump.rdb")
}

func (m *model) replace(name, text string) {
	m.remove(name)
	m.put(name, text)
	m.dumpText = m.read("dump.rdb")
}

func (m *model) replaceAOF() {
	for _, name := range m.glob("appendonlydir/*") {
		m.remove(name)
	}
	m.putAOF(m.newForeign())
}

func (m *model) check() {
	var contents []string
	m.must(filepath.WalkDir(m.root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		contents = append(contents, string(text))
		return err
	}))
	for _, text := range m.foreign {
		m.want(text+" exists", slices.Contains(contents, text), true)
	}
	text := m.read("dump.rdb")
	if text != m.dumpText && text != "missing" {
		var revision uint64
		_, err := fmt.Sscanf(text, "revision %d", &revision)
		if err != nil || revision < m.revisionMin || strings.Contains(text, "\xff") {
			m.t.Fatalf("the dump has gone from %q back to %q", m.dumpText, text)
		}
		m.revisionMin = revision
	}
	m.dumpText = text
}
