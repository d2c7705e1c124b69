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
	n.must(n.Stop(StopDefault))
	n.want("warns", n.warns("another process"), true)
	_, err = incr.WriteString("+more")
	n.must(err)
	n.want("the files", n.read("copy.rdb")+", "+n.readAOF("."), "revision 0, old base+commands+more")
	n.start()
}
