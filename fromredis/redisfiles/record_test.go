package redisfiles

import (
	"testing"
	"time"
)

func (n *testNode) setDumpName(name string) {
	n.t.Helper()
	n.must(n.conf.Change([][2]string{{"dbfilename", name}}))
}

// A backup job may set dbfilename for its SAVE. The next startup has the configured name again.
func TestStopUnderAnotherDumpNameRefusesNoStartup(t *testing.T) {
	for _, isDumpOwn := range []bool{true, false} {
		n := newNode(t, "")
		n.put("dump.rdb", "by Redis")
		n.start()
		if isDumpOwn {
			n.must(n.Save())
		}
		n.setDumpName("backup.rdb")
		n.must(n.Stop(StopSave))

		n.must(n.tryOpen())
		n.put("dump.rdb", "restored")
		n.want("refuses a restored dump", n.tryOpen() != nil, true)
	}
}

// Redis restores a backup if it starts with the backup's name.
func TestStartupUnderTheNameOfABackupPreservesIt(t *testing.T) {
	for _, isCrash := range []bool{false, true} {
		n := newNode(t, "")
		n.start()
		n.setDumpName("backup.rdb")
		n.must(n.Save())
		n.setDumpName("dump.rdb")
		n.position.Revision++
		n.flags = []string{"--dbfilename", "backup.rdb"}
		if !isCrash {
			n.must(n.Stop(StopDefault))
		}
		n.start()
		n.want("warns", n.warns("does not serve"), true)
		n.position.Revision++
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		n.want("the new dump", n.read("backup.rdb"), "revision 2")
		n.want("backups that are set aside", len(n.glob(asidePrefix+"*/backup.rdb")), 1)
	}
}

func TestAOFUnderAnEarlierNameIsNotReleased(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.start()
	n.must(n.Stop(StopDefault))
	n.flags = append(n.flags, "--appenddirname", "new")
	n.start()
	n.must(n.Stop(StopDefault))
	n.start()
	n.Release(1)
	n.want("bases in the earlier folder", len(n.glob("appendonlydir/*.base.rdb")), 1)
}

func TestSaveReplacesItsOwnDumpOfAnotherNameAfterARestart(t *testing.T) {
	for _, keepsName := range []bool{false, true} { // as after CONFIG REWRITE
		n := newNode(t, "")
		for range 3 {
			n.start()
			n.position.Revision++
			n.setDumpName("backup.rdb")
			n.must(n.Save())
			if keepsName {
				n.flags = []string{"--dbfilename", "backup.rdb"}
			} else {
				n.setDumpName("dump.rdb")
			}
			n.must(n.Stop(StopDefault))
		}
		n.want("folders that are set aside", len(n.glob(asidePrefix+"*")), 0)
	}
}

func TestRevertedDumpNameRefusesNoStartup(t *testing.T) {
	n := newNode(t, "")
	for _, name := range []string{"dump.rdb", "other.rdb", "other.rdb", "dump.rdb"} {
		n.flags = []string{"--dbfilename", name}
		n.start()
		n.position.Revision++
		n.must(n.Stop(StopDefault))
	}
}

// Redis restores a backup after CONFIG SET dbfilename, SHUTDOWN NOSAVE and a start with that name.
func TestNewDumpNameAloneOverwritesNoBackup(t *testing.T) {
	n := newNode(t, "")
	n.start()
	for _, name := range []string{"backup.rdb", "dump.rdb"} {
		n.position.Revision++
		n.setDumpName(name)
		n.must(n.Save())
	}
	n.setDumpName("backup.rdb")
	n.saveIfDue(time.Now().Add(2 * time.Hour))
	n.want("the backup", n.read("backup.rdb"), "revision 1")

	n.must(n.Stop(StopNoSave))
	n.flags = []string{"--dbfilename", "backup.rdb"}
	n.start()
	n.must(n.Stop(StopDefault))
	n.want("backups that are set aside", len(n.glob(asidePrefix+"*/backup.rdb")), 1)
}

func TestRenamedDumpStaysOwnAfterASaveOfOnlyTheAOF(t *testing.T) {
	n := newNode(t, "--save --appendonly yes")
	n.start()
	n.setDumpName("new.rdb")
	n.must(n.Save())
	n.position.Revision++
	n.must(n.Stop(StopDefault))
	n.flags = append(n.flags, "--dbfilename", "new.rdb")
	n.start()
	n.want("warnings", len(n.Warnings()), 0)
}
