package redisfiles

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func (n *testNode) beginFetch(number int) (text string, onSent func()) {
	text = fmt.Sprintf("REDIS0009\xfa\x0bredoubt-ver\xffsum %04d", number)
	return text, n.NoteExport(strings.NewReader(text), int64(len(text)))
}

func (n *testNode) fetch(number int) string {
	text, onSent := n.beginFetch(number)
	onSent()
	return text
}

func TestFetchedDumpCountsAsRequested(t *testing.T) {
	for name, afterFetch := range map[string]func(*testNode){
		"nothing":       func(*testNode) {},
		"another fetch": func(n *testNode) { n.fetch(2) },
		"a crash":       func(n *testNode) { n.saveIfDue(time.Now()); n.start() },
	} {
		t.Run("after "+name, func(t *testing.T) {
			n := newNode(t, "")
			n.start()
			n.must(n.Save())
			n.position.Revision++
			n.must(n.Stop(StopNoSave))
			n.start()
			n.put("dump.rdb", n.fetch(1))
			afterFetch(n)
			n.must(n.Stop(StopSave))
			n.start()
			n.want("folders", len(n.glob(asidePrefix+"*")), 0)
			n.Release(1)
			n.want("the dump on a full disk", n.read("dump.rdb"), "revision 1")
		})
	}
}

func TestCopyThatIsBeingSentOutlastsAnotherFetch(t *testing.T) {
	n := newNode(t, "")
	n.start()
	text, onSent := n.beginFetch(1)
	n.fetch(2)
	n.put("dump.rdb", text)
	onSent()
	n.must(n.Stop(StopSave))
	n.want("folders", len(n.glob(asidePrefix+"*")), 0)
}

// redis-cli leaves the end of a longer dump in place. From 9 bytes on, that has its old checksum.
func TestFetchedDumpWithTheEndOfALongerOne(t *testing.T) {
	for padding := 1; padding <= 20; padding++ {
		for _, event := range []string{"a stop", "a crash and an import"} {
			n := newNode(t, "--save --appendonly yes")
			n.put("dump.rdb", seedText)
			n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
			n.dumpEnd = strings.Repeat("x", len(n.fetch(1))+padding-len("revision 0\xffchecksum")) + "\xffchecksum"
			n.must(n.Stop(StopSave))
			n.start()
			old := n.read("dump.rdb")
			text := n.fetch(2)
			n.put("dump.rdb", text+old[len(text):])
			n.saveIfDue(time.Now())
			if event == "a stop" {
				n.must(n.Stop(StopSave))
				n.want("folders, with that of the seed", len(n.glob(asidePrefix+"*")), 1)
				n.start()
				n.Release(1)
				n.want("folders on a full disk", len(n.glob(asidePrefix+"*")), 0)
				n.want("the dump on a full disk", n.read("dump.rdb"), old)
				continue
			}
			n.put(importMarker, "")
			n.must(n.tryOpen())
			n.want("the older AOF at the import", n.read(manifest), "missing")
		}
	}
}

func TestEarlierCopyIsARestoredBackup(t *testing.T) {
	for _, flags := range []string{"", "--save --appendonly yes"} {
		n := newNode(t, flags)
		n.start()
		backup := n.fetch(1)
		n.fetch(2)
		n.put("dump.rdb", backup)
		n.saveIfDue(time.Now())
		n.position.Revision++
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		n.must(n.Stop(StopDefault))
		if flags == "" {
			n.wantAside(backup)
			continue
		}
		n.put(importMarker, "")
		n.must(n.tryOpen())
		n.want("the files of the import", n.read("dump.rdb")+", "+n.read(manifest), backup+", missing")
	}
}

// A job fetches two copies each night, and moves the first to the dump's name after a save point.
// The backups are far larger than the node's dumps, as after FLUSHALL.
func TestBackupsInPlaceOfTheDumpDoNotPileUp(t *testing.T) {
	for _, next := range []string{"a save point", "SAVE"} {
		n := newNode(t, "")
		n.start()
		var backup string
		for night := range 4 {
			backup = n.fetch(2 * night)
			n.fetch(2*night + 1)
			n.put("backup", backup)
			n.must(os.Chtimes(filepath.Join(n.root, "backup"), time.Time{}, time.Now())) // the kernel's clock may lag
			n.position.Revision++
			n.saveIfDue(time.Now().Add(2 * time.Hour))
			n.must(os.Rename(filepath.Join(n.root, "backup"), filepath.Join(n.root, "dump.rdb")))
			n.position.Revision++
			if next == "SAVE" {
				n.must(n.Save())
			} else {
				n.saveIfDue(time.Now().Add(2 * time.Hour))
			}
			n.want("folders", len(n.glob(asidePrefix+"*")), 1)
			n.wantAside(backup)
		}
		n.Release(1)
		n.want("folders on a full disk", len(n.glob(asidePrefix+"*")), 0)
		n.want("the last backup is the dump after "+next, n.read("dump.rdb") == backup, next != "SAVE")
	}
}

func TestLatestCopyIsARestoredBackupAfterAWhile(t *testing.T) {
	for _, restore := range []func(from, to string) error{os.Rename, os.Link} {
		n := newNode(t, "")
		n.start()
		backup := n.fetch(1)
		n.fetched.list[0].sentAt = time.Now().Add(-time.Minute)
		n.put("backup", backup)
		n.must(restore(filepath.Join(n.root, "backup"), filepath.Join(n.root, "dump.rdb")))
		n.must(n.Stop(StopSave))
		n.wantAside(backup)
	}
}

// An operator moves each backup to the dump's name, and then what is there back to the archive.
func TestOldBackupsStayWhileThereIsSpace(t *testing.T) {
	n := newNode(t, "")
	n.start()
	backups := []string{n.fetch(1), n.fetch(2)}
	n.fetch(3)
	for _, backup := range backups {
		n.put("dump.rdb", backup)
		n.must(os.Chtimes(filepath.Join(n.root, "dump.rdb"), time.Time{}, time.Now().Add(-time.Hour)))
		n.position.Revision += 1e15
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		n.must(os.Rename(filepath.Join(n.root, "dump.rdb"), filepath.Join(n.root, "archive")))
	}
	n.wantAside(backups[0])
	n.wantAside(backups[1])
}

// The node cannot tell whether a job has moved the dump away just before it put its own there.
func TestFarLargerBackupIsDeletedOnlyOnAFullDisk(t *testing.T) {
	n := newNode(t, "")
	n.start()
	large := n.fetch(1) + strings.Repeat("before FLUSHALL", 10)
	small := n.fetch(2)
	n.fetch(3)
	for _, backup := range []string{large, small} {
		n.put("dump.rdb", backup)
		n.must(os.Chtimes(filepath.Join(n.root, "dump.rdb"), time.Time{}, time.Now())) // the kernel's clock may lag
		n.position.Revision++
		n.saveIfDue(time.Now().Add(2 * time.Hour))
	}
	n.wantAside(large)
	n.Release(1)
	n.want("folders on a full disk", len(n.glob(asidePrefix+"*")), 0)
}

func TestChangedDumpOfRedisIsNeverDeleted(t *testing.T) {
	n := newNode(t, "")
	n.start()
	for _, text := range []string{"by Redis 1", "by Redis 2"} {
		n.put("dump.rdb", text)
		n.must(n.Save())
	}
	n.Release(1)
	n.wantAside("by Redis 1")
	n.wantAside("by Redis 2")
}

func TestRemovalOfAFetchedDumpEndsItsProtection(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(n.Stop(StopSave))
	n.start()
	n.Release(1)
	n.put("dump.rdb", n.fetch(1))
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
		n.put("dump.rdb", n.fetch(1))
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
