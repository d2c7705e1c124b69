package members

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		list []int64
		want int64
	}{{[]int64{5}, 5}, {[]int64{9, 5}, 5}, {[]int64{9, 5, 1000}, 9}} {
		if got := median(c.list); got != c.want {
			t.Errorf("median = %d, want %d", got, c.want)
		}
	}
}

func TestClockProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset time.Duration
		c := NewClock(func() time.Time { return time.Now().Add(offset) })
		expect(t, "before log time is known", c.Problem(), "")
		c.Observe(time.Now().UnixMilli())
		c.continuesGroupTime.Store(true)
		for sign, word := range map[time.Duration]string{1: "5s behind", -1: "5s ahead of"} {
			offset = sign * clockErrorMax
			expect(t, "at the limit", c.Problem(), "")
			offset += sign * time.Millisecond
			expect(t, word, strings.Contains(c.Problem(), " "+word), true)
		}
	})
}

// TestRules runs the rest.

// wallIn returns an answer whose wall clock is ahead by offset.
func wallIn(offset time.Duration) HelloReply {
	return HelloReply{WallClockMillis: time.Now().Add(offset).UnixMilli()}
}

// logTimeIn returns an answer of a member that knows log time, which is ahead by offset.
func logTimeIn(offset time.Duration) HelloReply {
	return HelloReply{LogTimeMillis: time.Now().Add(offset).UnixMilli(), ContinuesGroupTime: true}
}

func (o *observer) wantSlew(what string, want time.Duration) {
	o.t.Helper()
	before := o.Clock.Nanos()
	o.SlewClock(time.Second)
	expect(o.t, what, time.Duration(o.Clock.Nanos()-before), want)
}

func testLeaderSlews(o *observer) {
	o.answer(o.learner, wallIn(0))
	o.wantSlew("without a quorum of clocks", 0)
	o.Clock.Observe(time.Now().UnixMilli())
	o.answer(o.a, wallIn(time.Hour))
	o.answer(o.b, wallIn(0))
	o.wantSlew("with one wrong clock", 0)
	o.answer(o.b, wallIn(time.Millisecond))
	o.wantSlew("within the precision of answers", 0)
	o.answer(o.b, wallIn(2*time.Millisecond))
	o.wantSlew("toward the median", time.Millisecond)
}

func testFollowerSlews(o *observer) {
	o.answer(o.b, logTimeIn(time.Hour))
	o.advance(time.Second)
	o.SlewClock(time.Second)
	expect(o.t, "the offset that it has learned", o.Clock.Offset(), -time.Hour)
	o.answer(o.a, wallIn(0))
	o.wantSlew("while the leader does not know the time", 0)
	o.answer(o.a, logTimeIn(0))
	o.wantSlew("toward the leader", -time.Millisecond)
}

func testTimeAfterOutage(o *observer) {
	want := func(what string, wait, offset time.Duration) {
		o.t.Helper()
		start := time.Now()
		expect(o.t, "offset "+what, time.Until(time.UnixMilli(o.resumeTime())), offset)
		expect(o.t, "wait "+what, time.Since(start), wait)
	}
	want("without answers", clockVotersMax+fastRoundInterval, 0)
	expect(o.t, "requested rounds", len(o.helloRoundRequests), 1)
	o.answer(o.a, wallIn(time.Minute))
	want("with two clocks", 0, 0)
	o.answer(o.b, wallIn(time.Hour))
	want("with three clocks", 0, time.Minute)
	o.answer(o.b, logTimeIn(-time.Minute))
	o.TakeOver()
	expect(o.t, "offset from a member that was up", o.Clock.Offset(), time.Minute)
}

func testTimeAtStartup(o *observer) {
	start := time.Now()
	expect(o.t, "StartClock", o.StartClock(), nil)
	o.wantRequests()
	o.AwaitTime()
	expect(o.t, "wait without answers", time.Since(start), clockKnownMax)
	expect(o.t, "requested rounds", len(o.helloRoundRequests), 1)
	o.answer(o.a, logTimeIn(0))
	o.AwaitTime()
	expect(o.t, "wait with an answer", time.Since(start), clockKnownMax)
}

func testTimeOfSingleNode(o *observer) {
	o.advance(time.Microsecond)
	expect(o.t, "first StartClock", o.StartClock(), nil)
	expect(o.t, "second StartClock", o.StartClock(), nil)
	o.wantRequests(clockRequest(time.Now().UnixMilli()))
	expect(o.t, "log time", o.Clock.Nanos(), time.Now().UnixNano())
	expect(o.t, "it knows the time", o.learnTime(), true)
}

func testSyncClock(o *observer) {
	now := time.Now().UnixMilli()
	o.answer(o.a, wallIn(clockErrorMax+time.Millisecond))
	expect(o.t, "refused while the clocks disagree", o.SyncClock() != nil, true)
	o.answer(o.a, wallIn(clockErrorMax))
	submit := o.SubmitAndWait
	o.SubmitAndWait = func(...[]byte) error { return errors.New("timeout") }
	expect(o.t, "refused without a quorum", errors.Is(o.SyncClock(), ErrNoQuorum), true)
	o.SubmitAndWait = submit
	expect(o.t, "behind", o.SyncClock(), nil)
	expect(o.t, "repeated", o.SyncClock(), nil)
	o.Clock.Observe(now + clockErrorMax.Milliseconds())
	expect(o.t, "slightly ahead", o.SyncClock(), nil)
	o.Clock.Observe(now + clockErrorMax.Milliseconds() + 1)
	expect(o.t, "refused when far ahead", o.SyncClock() != nil, true)
	o.wantRequests(clockRequest(now))
}
