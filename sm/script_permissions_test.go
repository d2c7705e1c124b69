package sm

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// TestScriptsKeepTheirAnswerAboutHistory: a script can store what redis.acl_check_cmd says, so that
// changes only with the semantics version.
func TestScriptsKeepTheirAnswerAboutHistory(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	raiseTo := func(version keyspace.SemanticsVersion) {
		r.expect(r.do(fmt.Sprint(SemanticsCommand, " ", version)), fmt.Sprintf(":%d|", version))
	}
	wantAnswer := func(want string) {
		t.Helper()
		const script = " EVAL return(tostring(redis.acl_check_cmd('HISTORY','k'))) 0"
		want = fmt.Sprintf("$%d|%s|", len(want), want)
		r.expect(r.do(command.RunAs+" reader"+script), want)
		args := append([][]byte{[]byte(command.RunRenamed), nil}, words("reader"+script)...)
		r.expect(r.doArgs(args), want)
	}
	raiseTo(keyspace.SemanticsOfRelease12)
	r.expect(r.doArgs(append(words(command.ChangeUsers+" 0 reader"), []byte("reader on nopass ~* -@all +@read +@scripting"))), ":1|")
	wantAnswer("true")
	raiseTo(keyspace.SemanticsOfHistoryPermission)
	wantAnswer("false")
}

func TestScriptsKeepTheirAnswerAboutWatch(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(append(command.Families(), []command.Spec{
		{Name: "WATCH", Arity: command.AtLeast(2), Keys: command.KeysFromTo(1, -1, 1).As("RO"), Flags: command.NoScript}})...)
	r.reopen()
	const ask = command.RunAs + " writer EVAL return(tostring(redis.acl_check_cmd('WATCH','k'))) 0"
	r.do(fmt.Sprint(SemanticsCommand, " ", keyspace.SemanticsOfRelease12))
	r.expect(r.doArgs(append(words(command.ChangeUsers+" 0 writer"), []byte("writer on nopass %W~* +@all"))), ":1|")
	r.expect(r.do(ask), "$5|false|")
	r.do(fmt.Sprint(SemanticsCommand, " ", keyspace.SemanticsOfWatchPermission))
	r.expect(r.do(ask), "$4|true|")
}

func (r *rig) doArgs(args [][]byte) string {
	b := &batch{}
	b.add(AppendCommand(nil, 0, args), LocalOp{})
	return r.run(b)[0]
}
