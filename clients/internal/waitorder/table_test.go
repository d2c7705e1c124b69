package waitorder

import (
	"math"
	"reflect"
	"testing"
	"time"
)

const second = int64(time.Second)

func TestTable(t *testing.T) {
	var table Table
	jobs, other := IDOf(0, 1, "jobs", ""), IDOf(0, 1, "job", "s")
	want := func(arrival, now int64, elements int) {
		t.Helper()
		if got := table.Ahead(jobs, arrival, now); got != elements {
			t.Errorf("at %d, a client that arrived at %d is behind %d elements, want %d", now, arrival, got, elements)
		}
	}
	want(100, 0, 0)
	table.Update(2, Report{jobs: {{10, 1}, {30, 5}}, other: {{1, 1}}}, 0)
	table.Update(3, Report{jobs: {{20, 1}}}, 0)
	for arrival, elements := range map[int64]int{10: 0, 11: 1, 21: 2, 31: 7} {
		want(arrival, 0, elements)
	}

	table.Update(2, Report{other: nil}, 0)
	want(31, 0, 7)
	table.Ignore(jobs, 0)
	table.Update(2, Report{jobs: {{30, 5}}}, second/2)
	want(31, second/2, 0)
	want(31, second, 6)

	want(31, expiryNanos+1, 5) // the report of member 3 has expired
	if n := table.Prune(expiryNanos + 1); n != 1 {
		t.Errorf("%d queues remain, want 1", n)
	}
	table.Forget(2)
	want(31, second, 0)
	if n := table.Prune(second); n != 0 {
		t.Errorf("%d queues remain, want none", n)
	}
}

func TestBusyQueueIsOrderedInPart(t *testing.T) {
	for rate, want := range map[int64]int{100: 300, busyPerSecond: 3 * OrderedPerSecond, 5000: OrderedPerSecond} {
		var table Table
		ordered := 0
		for i := range 3 * rate {
			now := i * second / rate
			table.Update(2, Report{1: {{-1, 1}}}, now)
			table.CountElement(1, now)
			ordered += table.Ahead(1, 0, now)
		}
		if ordered != want {
			t.Errorf("at %d elements per second, %d follow the order in three seconds, want %d", rate, ordered, want)
		}
	}
}

func TestClocksNeedNotAgree(t *testing.T) {
	sent := Report{1: {{97 * second, 1}, {99 * second, math.MaxInt32}}, math.MaxUint64: nil}
	want := Report{1: {{2 * second, 1}, {4 * second, elementsMax}}, math.MaxUint64: {}}
	if got, ok := Parse(sent.Append(nil, 100*second), 5*second); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v, want %v", got, ok, want)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(Report{1: {{-5000, 1}, {0, 7}}, 2: nil}.Append(nil, 0))
	f.Add([]byte{1, TicketsMax + 1})
	f.Add([]byte{1, 1, 0x80})
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, ok := Parse(b, 0); ok {
			if again, ok := Parse(r.Append(nil, 0), 0); !ok || !reflect.DeepEqual(again, r) {
				t.Errorf("%x is %v, and then %v", b, r, again)
			}
		}
	})
}
