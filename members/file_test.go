package members

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/sm"
)

func TestMembersFile(t *testing.T) {
	dir := t.TempDir()
	if f, err := readMembersFile(dir); f != nil || err != nil {
		t.Errorf("of an empty directory: %v, %v", f, err)
	}
	want := membersFile{groupID: 1, scanSeed: 1<<64 - 1, wantsToVote: true,
		members: []sm.Member{{NodeID: 2, RaftAddress: "a:1", ClientAddress: "b:2"},
			{NodeID: 3, RaftAddress: "[::1]:1", ClientAddress: "c:2"}}, timing: RaftTiming{60 * time.Millisecond, time.Second}}
	if err := want.write(dir); err != nil {
		t.Fatal(err)
	}
	if got, err := readMembersFile(dir); err != nil || fmt.Sprint(*got) != fmt.Sprint(want) {
		t.Errorf("read %v, %v; want %v", got, err, want)
	}
	for _, c := range []struct{ text, want string }{
		{"redoubt-members 2\n", "newer"}, {"", "damaged"}, {"redoubt-members 1\ncluster x\n", "damaged"},
	} {
		if err := os.WriteFile(filepath.Join(dir, datadir.Members), []byte(c.text), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := readMembersFile(dir); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %q", c.text, err, c.want)
		}
	}
}
