package members

import "testing"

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
