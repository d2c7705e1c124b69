package events

import (
	"fmt"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
)

func event(index uint64, payload string) keyspace.PubSubMessage {
	return keyspace.PubSubMessage{Payload: []byte(payload), EntryIndex: index, IsEvent: true}
}

func TestReadersContinueAfterAnIndex(t *testing.T) {
	var b Backlog
	_, appended := b.Read(0)
	b.Append([]keyspace.PubSubMessage{event(3, "a"), {Payload: []byte("published"), EntryIndex: 3}, event(3, "b"), event(5, "c")}, 10)
	<-appended
	b.Append([]keyspace.PubSubMessage{event(6, "d")}, 20)
	for after, want := range map[uint64]string{0: "[ a  b  c  d] 6", 3: "[ c  d] 6", 4: "[ c  d] 6", 6: "[] 6", 9: "[] 9"} {
		if p, _ := b.Read(after); fmt.Sprintf("%s %d", p.Texts, p.LastIndex) != want || p.HasGap {
			t.Errorf("Read(%d) = %+v, want %s", after, p, want)
		}
	}
	for since, want := range map[time.Duration]uint64{10: 0, 11: 5, 20: 5, 21: 6} {
		if got := b.IndexBefore(since); got != want {
			t.Errorf("IndexBefore(%d) = %d, want %d", since, got, want)
		}
	}
}

func TestLimitsDropTheOldestEntries(t *testing.T) {
	for _, c := range []struct {
		bytes     int
		age       time.Duration
		lastIndex uint64
		hasGap    bool
	}{{pageBytesMax - 1, ageMax, 2, false}, {pageBytesMax, 0, 1, false}, {bytesMax, 0, 1, false}, {bytesMax + 1, 0, 2, true},
		{100, ageMax + 1, 2, true}} {
		var b Backlog
		b.Append([]keyspace.PubSubMessage{event(1, string(make([]byte, c.bytes-2*textOverhead)))}, 0)
		b.Append([]keyspace.PubSubMessage{event(2, "")}, c.age)
		if p, _ := b.Read(0); p.HasGap != c.hasGap || p.LastIndex != c.lastIndex {
			t.Errorf("%+v: the page ends at %d, and has a gap: %v", c, p.LastIndex, p.HasGap)
		}
	}
}
