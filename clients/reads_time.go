package clients

import (
	"github.com/redoubt-db/redoubt/clients/internal/diagnose"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// lapMax is how many reads may share one reading of the clock.
const lapMax = 16

// readStopwatch times reads, and adds them to the statistics. Reading the clock and incrementing
// the counters takes a tenth as long as a GET. So consecutive reads of one fast command form a lap,
// and each gets an equal share of its time. Any other read is a lap by itself.
type readStopwatch struct {
	lapStartNanos int64 // monotonic nanoseconds: the end of the previous lap
	slowLapsNanos int64 // total of all laps that took slowRead or more per read

	lapCommand   *commandEntry // the command of the reads in the current lap
	lapReadCount int
	lapReads     [lapMax]*readOp
}

// begin is called before a read. e is nil if the read is not a command.
func (s *readStopwatch) begin(svc *Service, e *commandEntry) {
	if e != s.lapCommand {
		s.lap(svc)
		s.lapCommand = e
	}
}

// add is called after a read, with its reply.
func (s *readStopwatch) add(svc *Service, op *readOp, v resp.Value) {
	if v.IsError() {
		op.cmd.Stats.FailedCalls.Add(1)
	}
	s.lapReads[s.lapReadCount] = op
	s.lapReadCount++
	if stats := svc.stats.Slots.Load(); stats != nil {
		diagnose.CountReply(stats, op.cmd.Spec, op.args, s.lap(svc), len(v.Encode(op.proto)))
	} else if s.lapReadCount == lapMax || op.cmd.Flags&command.Fast == 0 {
		s.lap(svc)
	}
}

// skip is called after a read that is counted elsewhere, such as one that has to run again on the
// pool.
func (s *readStopwatch) skip(svc *Service) {
	if s.lapReadCount > 0 {
		s.lap(svc)
		return
	}
	s.readClock(svc, 1)
}

// lap counts the reads since the previous lap, and returns the nanoseconds of each.
func (s *readStopwatch) lap(svc *Service) (nanos int64) {
	if s.lapReadCount == 0 {
		return 0
	}
	ops := s.lapReads[:s.lapReadCount]
	nanos, s.lapReadCount = s.readClock(svc, int64(len(ops))), 0
	svc.countRuns(s.lapCommand, nanos, int64(len(ops)))
	var databases databaseTally
	for _, op := range ops {
		databases.add(svc, op.db)
	}
	databases.flush(svc)
	if svc.wantsSample(&svc.stats.SlowLog, int(nanos)) {
		for _, op := range ops {
			op.session.noteTime(op.cmd, op.args, nanos)
		}
	}
	clear(ops)
	return nanos
}

// readClock reads the clock after the given number of reads, and returns the nanoseconds per read.
func (s *readStopwatch) readClock(svc *Service, reads int64) (nanos int64) {
	now := svc.mono()
	if nanos = (now - s.lapStartNanos) / reads; nanos >= slowRead {
		s.slowLapsNanos += now - s.lapStartNanos
	}
	s.lapStartNanos = now
	return nanos
}
