package unapplied

import (
	"fmt"
	"testing"
)

func TestMayReach(t *testing.T) {
	var m Messages
	want := func(name string, last uint64) {
		t.Helper()
		matches := func(channel string) bool { return channel == name }
		if !m.MayReach(last-1, matches) || m.MayReach(last, matches) {
			t.Errorf("the last entry for %s is not %d", name, last)
		}
	}
	m.AddAny(1)
	m.Add(2, []byte("a"))
	m.Add(3, []byte("b"))
	m.Add(4, []byte("a"))
	for i := range channelsMax - 2 {
		m.Add(5, fmt.Append(nil, i))
	}
	want("a", 4)
	want("b", 3)
	want("quiet", 1)
	m.Add(6, make([]byte, channelBytesMax)) // replaces b
	want("b", 3)
	want("quiet", 3)
	m.Add(7, make([]byte, channelBytesMax+1))
	want("quiet", 7)
}
