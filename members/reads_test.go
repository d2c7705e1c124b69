package members

import (
	"testing"

	"github.com/redoubt-db/redoubt/internal/nodeid"
)

func TestEachMemberGetsRecentReadsOnce(t *testing.T) {
	var l readSampleLog
	l.add(1, []byte("a"))
	expect(t, "first answer", string(l.unsent(1)), "a")
	l.add(1+int64(readsAgeMax), []byte("b"))
	expect(t, "second answer", string(l.unsent(1)), "b")
	expect(t, "another member", string(l.unsent(2)), "ab")
	l.add(2+int64(readsAgeMax), nil)
	expect(t, "a late member", string(l.unsent(3)), "b")
	expect(t, "samples", len(l.samples), 1)
}

func TestReadsOfLocalMembersReachTheOtherLocalMembers(t *testing.T) {
	var l readSampleLog
	l.add(1, []byte("a"))
	l.addFrom(nodeid.Local(1), 1, []byte("b"))
	expect(t, "a voter", string(l.unsent(2)), "a")
	expect(t, "their source", string(l.unsent(nodeid.Local(1))), "a")
	expect(t, "another local member", string(l.unsent(nodeid.Local(2))), "ab")
	for range 9 {
		l.addFrom(nodeid.Local(1), 1, make([]byte, relayedReadBytesMax/2))
	}
	expect(t, "bytes of many samples", len(l.unsent(nodeid.Local(2))), relayedReadBytesMax)
}
