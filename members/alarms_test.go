package members

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/replica"
)

// TestRules runs these.

// wantAlarms checks the names of the alarms about member a.
func (o *observer) wantAlarms(want ...string) {
	o.t.Helper()
	var names []string
	for _, a := range o.Alarms() {
		if a.NodeID == o.a.NodeID {
			names = append(names, a.Name)
			expect(o.t, "the address of "+a.Name, a.MemberAddress, o.a.ClientAddress)
		}
	}
	expect(o.t, "alarms", fmt.Sprint(names), fmt.Sprint(want))
}

func testLostMembers(o *observer) {
	o.answer(o.a, HelloReply{Alarms: []alarm.Alarm{{Name: health.FullDisk}}})
	o.advance(lostAfter - 1)
	o.wantAlarms(health.FullDisk)
	o.advance(1)
	o.wantAlarms(lost)
	o.recordResult(o.a.ClientAddress, errForeign)
	o.wantAlarms(Foreign)
	o.recordResult(o.a.ClientAddress, &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}})
	o.wantAlarms(certificate)
	moved := o.a
	moved.ClientAddress = "moved:1"
	o.answer(moved, HelloReply{})
	o.wantAlarms()
}

func testStalledMembers(o *observer) {
	round := func(h HelloReply, want ...string) {
		o.t.Helper()
		o.answer(o.a, h)
		o.trackProgress()
		o.wantAlarms(want...)
	}
	round(HelloReply{})
	o.advance(stalledAfter - 1)
	round(HelloReply{})
	o.advance(1)
	round(HelloReply{}, health.Stalled)
	round(HelloReply{Alarms: []alarm.Alarm{{Name: health.Stalled, Reason: "its own"}}}, health.Stalled)
	round(HelloReply{AppliedIndex: 1})

	o.advance(StatusAgeMax)
	o.a = o.learner
	copying := HelloReply{Loading: true, LeaderID: o.replica.ID()}
	round(copying)
	o.advance(copyStalledAfter - 1)
	round(copying)
	round(HelloReply{Loading: true}, health.Stalled)
	o.advance(1)
	round(copying, health.Stalled)
}

func testFullDisks(o *observer) {
	full := []alarm.Alarm{{Name: health.FullDisk}}
	o.answer(o.learner, HelloReply{Alarms: full})
	o.answer(o.a, HelloReply{Alarms: full})
	expect(o.t, "space with one full voter", o.QuorumHasDiskSpace(), true)
	o.advance(lostAfter)
	o.LocalAlarms = func() []alarm.Alarm { return full }
	expect(o.t, "space with two, of which one has exited", o.QuorumHasDiskSpace(), false)
	o.answer(o.a, HelloReply{})
	expect(o.t, "space while only this node is full", o.QuorumHasDiskSpace(), true)
}

func testCertificates(o *observer) {
	refusal := replica.TLSRefusal{Host: "127.0.0.1", Age: certificateRetryInterval}
	expect(o.t, "a silent member at another host", o.mayBeAt(&o.a, "127.0.0.2"), false)
	o.answer(o.a, HelloReply{})
	o.advance(2 * roundInterval)
	expect(o.t, "a member that answers is suspected", o.mayBeAt(&o.a, refusal.Host), false)
	o.advance(1)
	expect(o.t, "a silent member is suspected", o.mayBeAt(&o.a, refusal.Host), true)
	expect(o.t, "valid before a retry is due", o.hasValidCertificateAgain(&o.a, refusal), false)
	refusal.Age++
	expect(o.t, "valid when no retry was refused", o.hasValidCertificateAgain(&o.a, refusal), true)
	o.advance(refusal.Age - o.Silence(o.a.NodeID))
	expect(o.t, "valid without an answer since", o.hasValidCertificateAgain(&o.a, refusal), false)
}

func testCorruptMembers(o *observer) {
	for range 2 { // the alarm is raised until it is in the log
		o.raiseCorrupt(hashComparison{divergentNodes: []uint64{o.a.NodeID}}, &o.loggedDivergentNodes)
		o.wantRequests(alarmRequest(Corrupt, o.a.NodeID, true))
		expect(o.t, "log lines", strings.Count(o.log.String(), FormatID(o.a.NodeID)), 1)
	}
}

func testContentPasses(o *observer) {
	checker, parts, took := contentChecker{Group: o.Group}, map[uint64]bool{}, time.Duration(0)
	for range 1 << contentBitsMin {
		checker.checkNextPart()
		parts[checker.currentPart.Index] = true
		took += checker.interval()
	}
	period := time.Duration(o.Conf.Int("content-check-period")) * time.Millisecond
	expect(o.t, "parts", len(parts), 1<<contentBitsMin)
	expect(o.t, "duration", took, period-period>>contentBitsMin+contentIdle)
	expect(o.t, "the log", o.log.String(), "")
	o.wantRequests()
}
