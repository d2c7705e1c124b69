package outbox

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
)

func TestPublishersWaitForTheShardsThatKeepUp(t *testing.T) {
	var fast, slow Queue
	var replies []string
	publish := func(count, size int) {
		list := make([]keyspace.PubSubMessage, count)
		list[0].Payload = make([]byte, size)
		b := NewBatch(list, time.Time{}, func(receivers []int64) { replies = append(replies, fmt.Sprint(receivers)) })
		fast.Add(b, true)
		slow.Add(b, true)
		b.Release()
	}
	next := func(q *Queue, want int, receivers ...int64) {
		t.Helper()
		if list, _ := q.Next(receivers); len(list) != want {
			t.Fatalf("a request has %d messages, want %d", len(list), want)
		}
	}
	wantReplies := func(want string) {
		t.Helper()
		if got := strings.Join(replies, " "); got != want {
			t.Fatalf("the replies are %q, want %q", got, want)
		}
		replies = nil
	}
	publish(1, 0)
	publish(2, 0)
	next(&fast, 3)
	next(&slow, 3)
	next(&fast, 0, 1, 2, 3)
	wantReplies("")
	publish(1, requestBytesMax)
	next(&slow, 1, 10, 20, 30)
	wantReplies("[11] [22 33]")

	slow.StopWaiting()
	publish(1, 0)
	next(&fast, 1)
	next(&fast, 1, 4)
	next(&fast, 0, 5)
	wantReplies("[4] [5]")

	next(&slow, 1, 0) // it has caught up
	publish(1, 0)
	next(&fast, 1)
	next(&fast, 0, 6)
	next(&slow, 1, 0)
	wantReplies("")
	next(&slow, 0, 60)
	wantReplies("[66]")
}

func TestQueueOfAnAbsentShardIsBounded(t *testing.T) {
	var q Queue
	list := []keyspace.PubSubMessage{{Payload: make([]byte, 1<<20-messageOverhead)}}
	for range 100 {
		q.Add(NewBatch(list, time.Time{}, nil), false)
	}
	if q.bytes != queuedBytesMax {
		t.Errorf("it has %d bytes", q.bytes)
	}
}
