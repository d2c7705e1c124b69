package sm

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
)

// A client's SET must not pass its rejected DEL, although the user may still run SET. Members that
// restart or load a snapshot between the two must decide the same.
func TestRejectionExpiresTheEarlierChecksOfItsUser(t *testing.T) {
	r := newReplicaGroupRig(t)
	setUsers := func(serial, rules string) {
		args := words(command.ChangeUsers + " " + serial)
		for _, name := range []string{"shop", "blog"} {
			args = append(args, []byte(name), []byte(name+" on nopass ~* "+rules))
		}
		b := &batch{}
		b.add(AppendCommand(nil, 0, args), LocalOp{})
		r.run(b)
	}
	run := func(user string, serial uint64, line string) string {
		p := Precondition{IsSet: true, User: user, UsersSerial: serial}
		b := &batch{}
		b.add(AppendCommand(p.Append(nil), 0, words(line)), LocalOp{})
		reply := r.run(b)[0]
		if state := b.local.Ops[0].LargeState; state != nil && state.Rejected {
			return "rejected"
		}
		return reply
	}
	setUsers("0", "+@all")
	setUsers("1", "+@all -del")
	r.expect(run("shop", 1, "SET k a"), "+OK|")
	r.expect(run("shop", 1, "DEL k"), "rejected")
	r.expect(run("shop", 1, "SET k b"), "rejected")
	r.reopen()
	r.expect(run("shop", 1, "SET k c"), "rejected")
	r.mustSucceed(r.m.Recover(strings.NewReader(r.snapshot()), nil))
	r.expect(run("shop", 1, "SET k d"), "rejected")
	r.expect(r.do("GET k"), "$1|a|")

	r.expect(run("blog", 1, "SET k e"), "+OK|")
	r.expect(run("shop", 2, "SET k f"), "+OK|")
}
