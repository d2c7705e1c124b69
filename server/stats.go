package server

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/diagnostics"
	"github.com/redoubt-db/redoubt/clients/histogram"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/sm"
)

// stats are the counters that INFO shows. CONFIG RESETSTAT resets them.
type stats struct {
	connections         atomic.Int64
	rejectedConnections atomic.Int64
	evictedClients      atomic.Int64
	copies              atomic.Int64 // of the data, requested by SYNC
	commands            atomic.Int64
	reads               atomic.Int64 // socket reads that returned data
	unknown             atomic.Int64
	protocolErrors      atomic.Int64
	inputBytes          atomic.Int64
	outputBytes         atomic.Int64
	errorReplies        atomic.Int64
	expiredBefore       atomic.Uint64 // the state machine's count of expired keys at the last CONFIG RESETSTAT
	evictedBefore       atomic.Uint64 // the same for evicted keys

	mu     sync.Mutex       // guards errors
	errors map[string]int64 // by error code, such as ERR in errorstat_ERR
}

// errorKindsMax bounds the number of error codes that are counted, since scripts of clients can invent codes.
const errorKindsMax = 128

// errorReply counts an error reply by its code, which is the first word of text. text has no leading dash.
func (st *stats) errorReply(text []byte) {
	st.errorReplies.Add(1)
	code, _, _ := strings.Cut(string(text), " ")
	code = strings.TrimRight(code, "\r\n")
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.errors == nil {
		st.errors = map[string]int64{}
	}
	if _, known := st.errors[code]; known || len(st.errors) < errorKindsMax {
		st.errors[code]++
	}
}

// commandStats are the counters of one command, as INFO commandstats shows them.
type commandStats struct {
	calls    atomic.Int64
	nanos    atomic.Int64
	rejected atomic.Int64
	failed   atomic.Int64
	latency  histogram.Histogram
}

// Traffic counts the work of a node since its start.
type Traffic struct {
	Answered int64 // commands run since the start or the last CONFIG RESETSTAT
	Reads    int64 // socket reads that returned data
	Messages int64 // messages from other members
	Applied  int64 // requests applied from the log
}

// Traffic returns the counts. Any goroutine may call it.
func (srv *Server) Traffic() Traffic {
	return Traffic{
		Answered: srv.stats.commands.Load(), Reads: srv.stats.reads.Load(),
		Messages: srv.replica.Messages(), Applied: int64(srv.machine.Stats().Requests),
	}
}

// account counts one run of a command that took nanos, and adds it to the slow log if it was slow.
func (srv *Server) account(s *session, e *entry, args [][]byte, nanos int64, failed bool) {
	srv.count(e, nanos, 1)
	if failed {
		e.stats.failed.Add(1)
	}
	if srv.slow.Wants(nanos) {
		srv.noteSlow(s, e, args, nanos)
	}
}

// count adds runs of a command that took nanos each.
func (srv *Server) count(e *entry, nanos, runs int64) {
	srv.stats.commands.Add(runs)
	e.stats.calls.Add(runs)
	e.stats.nanos.Add(nanos * runs)
	if srv.histograms.Load() {
		e.stats.latency.Record(nanos, runs)
	}
	if srv.latency.Wants(nanos) {
		name := "command"
		if e.Flags&command.Fast != 0 {
			name = "fast-command" // Redis' names of the events
		}
		srv.latency.Note(name, diagnostics.LatencySample{At: time.Now().Unix(), Millis: nanos / int64(time.Millisecond)})
	}
}

// tally adds up successive writes of the same command while a loop delivers the replies of a batch. Then one call of count serves them all.
type tally struct {
	spec   *command.Spec
	entry  *entry // nil if the server has no entry for spec
	nanos  int64  // of each write: its share of the time that the batch took
	runs   int64
	failed int64
}

// accountWrite counts one write of an applied batch. endTally must be called after the last one.
func (l *loop) accountWrite(s *session, op *sm.LocalOp, failed bool) {
	t := &l.tally
	if op.Spec != t.spec {
		l.endTally()
		t.spec, t.entry, t.nanos = op.Spec, l.srv.bySpec[op.Spec], l.srv.applyTime.Load()
	}
	t.runs++
	if failed {
		t.failed++
	}
	if t.entry != nil && l.srv.slow.Wants(t.nanos) {
		l.srv.noteSlow(s, t.entry, op.Args, t.nanos)
	}
}

// endTally adds the tally to the counters, and empties it.
func (l *loop) endTally() {
	if t := &l.tally; t.entry != nil {
		l.srv.count(t.entry, t.nanos, t.runs)
		t.entry.stats.failed.Add(t.failed)
	}
	l.tally = tally{}
}

// noteLoad samples the counters from which INFO computes rates and the web console draws charts. It is called once a second.
func (srv *Server) noteLoad() {
	st := &srv.stats
	srv.rates.Note(diagnostics.Traffic{At: srv.mono(), Commands: st.commands.Load(), Input: st.inputBytes.Load(), Output: st.outputBytes.Load()})
	if srv.figures.Due() {
		counts := srv.batcher.Counts()
		srv.figures.Note(diagnostics.Load{
			Commands: st.commands.Load(), Batches: counts.Batches, Commit: counts.Commit, Memory: srv.memoryReport().used, Disk: int64(srv.diskUsed()),
		}, srv.clock.Wall())
	}
}

func secondsOf(n int64) time.Duration { return time.Duration(n) * time.Second }

func upper(s string) string { return strings.ToUpper(s) }

// resetStats implements CONFIG RESETSTAT.
func (srv *Server) resetStats() {
	st := &srv.stats
	for _, n := range []*atomic.Int64{&st.connections, &st.rejectedConnections, &st.evictedClients, &st.copies, &st.commands, &st.unknown, &st.protocolErrors,
		&st.inputBytes, &st.outputBytes, &st.errorReplies} {
		n.Store(0)
	}
	st.expiredBefore.Store(srv.expiredKeys())
	st.evictedBefore.Store(srv.evictedKeys())
	srv.machine.Lookups.Reset()
	st.mu.Lock()
	st.errors = nil
	st.mu.Unlock()
	for _, e := range srv.bySpec {
		e.stats.calls.Store(0)
		e.stats.nanos.Store(0)
		e.stats.rejected.Store(0)
		e.stats.failed.Store(0)
		e.stats.latency.Reset()
	}
}
