package sm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// TestUsersTravel checks that the node is notified of users when they change, at startup, and when
// a snapshot replaces them.
func TestUsersTravel(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	notified := ""
	hear := func(changed []keyspace.User, all bool) { notified += fmt.Sprint(changed, all, " ") }
	r.m.o.OnUsersChanged, r.o.OnUsersChanged = hear, hear
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	change := func(args ...string) string {
		b := &batch{}
		list := [][]byte{[]byte(command.ChangeUsers)}
		for _, a := range args {
			list = append(list, []byte(a))
		}
		b.add(AppendCommand(b.body, 0, list), LocalOp{})
		return strings.Join(r.run(b), "")
	}
	r.expect(change("0", "a", "a on", "b", "b off"), ":1|")
	r.expect(change("0", "a", ""), ":0|")
	r.expect(change("1", "b", ""), ":2|")
	snap := r.snapshot()
	r.expect(change("2", "c", "c on"), ":3|")
	r.reopen()
	if err := r.m.Recover(strings.NewReader(snap), nil); err != nil {
		t.Fatal(err)
	}
	if want := "[] true [{a a on} {b b off}] false [{b }] false [{c c on}] false [{a a on} {c c on}] true [{a a on}] true "; notified !=
		want {
		t.Errorf("the node was told\n%s, want\n%s", notified, want)
	}
}
