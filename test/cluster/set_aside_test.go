package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// The last steps are those of docs/members.md.
func TestReturningVolumeIsSetAside(t *testing.T) {
	t.Parallel()
	r := form(t, 2, "--resume-after-data-loss", "yes")
	first, second := r.Nodes[0], r.Nodes[1]
	r.dial(second).Match("RPUSH jobs a b", "2")
	process.Eventually(t, func() error { _, err := os.Stat(filepath.Join(first.Dir, "MEMBERS")); return err })
	first.Kill()
	second.Kill()
	r.must(errors.Join(os.RemoveAll(first.Dir+"/raft"), os.RemoveAll(first.Dir+"/data"),
		os.Rename(second.Dir, second.Dir+".volume"), os.Mkdir(second.Dir, 0o700)))
	r.must(errors.Join(first.Launch(), second.Start("--join", first.Addr(), "--join-as", "learner")))
	r.awaitAlarmText(first, "the group started empty", true)

	second.Kill()
	r.must(errors.Join(os.RemoveAll(second.Dir), os.Rename(second.Dir+".volume", second.Dir), second.Start("--join", first.Addr())))
	folders, _ := filepath.Glob(second.Dir + "/set-aside-*")
	if len(folders) != 1 {
		t.Fatalf("the member has kept %v", folders)
	}
	r.awaitAlarmText(first, folders[0], true)

	old := r.add()
	r.must(errors.Join(os.RemoveAll(old.Dir), os.Rename(folders[0], old.Dir), r.tool("recover", "--dir", old.Dir), old.Start()))
	r.expect(old, "OK", "MIGRATE", "127.0.0.1", strconv.Itoa(first.Port), "jobs", "0", "5000", "COPY")
	r.dial(second).Match("LRANGE jobs 0 -1", "<a b>")
	r.awaitAlarmText(first, "SETASIDE", false)
}

func TestEmptyNodesFormNoGroupOnceAMemberHasCalled(t *testing.T) {
	t.Parallel()
	r := form(t, 3)
	survivor, lost := r.Nodes[0], r.Nodes[1:]
	r.loseDisks(lost...)
	for _, n := range lost {
		r.must(n.Launch("--initial-cluster", lost[0].Addr()+","+lost[1].Addr()))
	}
	process.Await(t, "they wait for the survivor", func() bool {
		reply, _ := lost[0].Do("GET", "k")
		return strings.Contains(reply.Text, survivor.Addr()+" has data")
	})
}
