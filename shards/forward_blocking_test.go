package shards

import "testing"

func TestPopIsRepeatedOnlyIfMemberIsDead(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		member := first.members[1]
		isUnserved := func() bool {
			return second.IsUnserved(first.id, member.address, 0, simCommands.Lookup([]byte("BLPOP")), argsOf("BLPOP k 0"),
				&UnservedState{})
		}
		second.want(isUnserved(), "false")
		member.process.cluster.Stop()
		second.want(isUnserved(), "true")
	})
}
