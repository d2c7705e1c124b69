package redisfiles

import "testing"

// A backup job may set dbfilename for its SAVE. The next startup has the configured name again.
func TestStopUnderAnotherDumpNameRefusesNoStartup(t *testing.T) {
	for _, isDumpOwn := range []bool{true, false} {
		n := newNode(t, "")
		n.put("dump.rdb", "by Redis")
		n.start()
		if isDumpOwn {
			n.must(n.Save())
		}
		n.must(n.Stop(StopNoSave))

		n.flags = []string{"--dbfilename", "other.rdb"}
		n.start()
		n.must(n.Stop(StopSave))

		n.flags = nil
		n.must(n.tryOpen())
		n.put("dump.rdb", "restored")
		n.want("refuses a restored dump", n.tryOpen() != nil, true)
	}
}
