package redisfiles

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func (n *testNode) fetch(number int, overlaps bool) string {
	text := fmt.Sprintf("by redis-cli --rdb\xffsum %04d", number)
	n.NoteExport(strings.NewReader(text), int64(len(text)), overlaps)
	return text
}

func TestFetchedDumpCountsAsRequested(t *testing.T) {
	for name, afterFetch := range map[string]func(*testNode){
		"nothing":            func(*testNode) {},
		"another fetch":      func(n *testNode) { n.saveIfDue(time.Now()); n.fetch(2, false) },
		"a concurrent fetch": func(n *testNode) { n.fetch(2, true) },
		"a crash":            func(n *testNode) { n.saveIfDue(time.Now()); n.start() },
	} {
		t.Run("after "+name, func(t *testing.T) {
			n := newNode(t, "")
			n.start()
			n.put("dump.rdb", n.fetch(1, false))
			afterFetch(n)
			n.must(n.Stop(StopSave))
			n.start()
			n.want("folders", len(n.glob(asidePrefix+"*")), 0)
			n.Release(1)
			n.want("the dump on a full disk", n.read("dump.rdb"), "revision 0")
		})
	}
}

func TestFetchedDumpWithTheEndOfALongerOneIsNotSetAside(t *testing.T) {
	for padding := 1; padding <= 8; padding++ {
		n := newNode(t, "")
		n.start()
		n.put("dump.rdb", n.fetch(1, false)+strings.Repeat("x", padding))
		n.must(n.Stop(StopSave))
		n.want("folders", len(n.glob(asidePrefix+"*")), 0)
	}
}

func TestEarlierCopyIsARestoredBackup(t *testing.T) {
	n := newNode(t, "")
	n.start()
	backup := n.fetch(1, false)
	n.fetch(2, false)
	n.put("dump.rdb", backup)
	n.must(n.Stop(StopSave))
	n.wantAside(backup)
}

func TestRemovalOfAFetchedDumpEndsItsProtection(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(n.Stop(StopSave))
	n.start()
	n.Release(1)
	n.put("dump.rdb", n.fetch(1, false))
	n.saveIfDue(time.Now())
	n.must(os.Remove(filepath.Join(n.root, "dump.rdb")))
	n.must(n.Stop(StopSave))
	n.start()
	n.Release(1)
	n.want("the dump on a full disk", n.read("dump.rdb"), "missing")
}

func TestImportPrefersAFetchedDumpToAnOlderAOF(t *testing.T) {
	for event, findsAOF := range map[string]bool{"nothing": false, "a rewrite": true, "a late move": false, "a restore": true} {
		n := newNode(t, "--save --appendonly yes")
		if event == "a restore" {
			n.putRedisFiles()
			n.startWith(Import{Path: filepath.Join(n.root, "appendonlydir")})
		} else {
			n.start()
			n.must(n.RewriteAOF())
		}
		n.put("dump.rdb", n.fetch(1, false))
		n.saveIfDue(time.Now())
		switch event {
		case "a rewrite":
			n.must(n.RewriteAOF())
		case "a late move", "a restore": // the dump is older than the AOF
			n.must(os.Chtimes(filepath.Join(n.root, "dump.rdb"), time.Time{}, time.Now().Add(-time.Hour)))
		}
		n.put(importMarker, "")
		n.must(n.tryOpen())
		n.want("the import finds the AOF after "+event, n.read(manifest) != "missing", findsAOF)
	}
}
