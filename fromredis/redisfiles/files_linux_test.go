package redisfiles

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAOFOfARunningRedisStays(t *testing.T) {
	n := newNode(t, "--dbfilename copy.rdb")
	n.putRedisFiles()
	incr, err := os.OpenFile(filepath.Join(n.root, "appendonlydir/appendonly.aof.1.incr.aof"), os.O_WRONLY|os.O_APPEND, 0)
	n.must(err)
	defer incr.Close()
	n.start()
	n.must(n.Save())
	n.want("the error of the stop", n.Stop(StopDefault), errInUse)
	n.want("warns", n.warns("another process"), true)
	_, err = incr.WriteString("+more")
	n.must(err)
	n.want("the files", n.read("copy.rdb")+", "+n.readAOF("."), "revision 0, old base+commands+more")
}

// `redis-cli --rdb` overwrites its file in place.
func TestDumpThatIsOpenForWritingIsNotReleased(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(n.Stop(StopSave))
	n.start()
	dump, err := os.OpenFile(filepath.Join(n.root, "dump.rdb"), os.O_WRONLY, 0)
	n.must(err)
	defer dump.Close()
	n.want("freed bytes", n.Release(1), int64(0))
}
