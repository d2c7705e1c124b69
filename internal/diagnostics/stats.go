package diagnostics

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/diagnostics/histogram"
)

// Stats are the counters that INFO shows. CONFIG RESETSTAT resets them.
type Stats struct {
	Slots atomic.Pointer[SlotStats] // nil unless they are counted

	Connections         atomic.Int64
	RejectedConnections atomic.Int64
	EvictedClients      atomic.Int64
	Copies              atomic.Int64 // of the data, requested by SYNC
	Commands            atomic.Int64
	Reads               atomic.Int64 // socket reads that returned data
	Unknown             atomic.Int64
	ProtocolErrors      atomic.Int64
	InputBytes          atomic.Int64
	OutputBytes         atomic.Int64
	ErrorReplies        atomic.Int64
	ExpiredBefore       atomic.Uint64 // the state machine's count of expired keys at the last CONFIG RESETSTAT
	EvictedBefore       atomic.Uint64 // the same for evicted keys
	DroppedBefore       atomic.Uint64 // and for deleted collections
	ReadsBefore         atomic.Int64  // Reads at that time; Reads itself is never reset

	ByCommand      []*CommandStats // sorted by name; fixed before clients are served
	Slow           CommandLog
	Stages         Stages // has its own Reset
	WrongPasswords WrongPasswords

	mu     sync.Mutex       // guards errors
	errors map[string]int64 // by error code, such as ERR in errorstat_ERR
}

// errorKindsMax bounds the number of error codes that are counted, since scripts of clients can
// invent codes.
const errorKindsMax = 128

// ErrorReply counts an error reply by its code, which is the first word of text. text has no
// leading dash.
func (st *Stats) ErrorReply(text []byte) {
	st.ErrorReplies.Add(1)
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

// CommandStats are the counters of one command, as INFO commandstats shows them.
type CommandStats struct {
	Name     string // lower case; "config|set" for a subcommand
	Calls    atomic.Int64
	Nanos    atomic.Int64
	Rejected atomic.Int64
	Failed   atomic.Int64
	Latency  histogram.Histogram
}

// Errors returns how many error replies had each code.
func (st *Stats) Errors() map[string]int64 {
	st.mu.Lock()
	defer st.mu.Unlock()
	return maps.Clone(st.errors)
}

// Reset sets the counters of clients and commands to zero.
func (st *Stats) Reset() {
	if old := st.Slots.Load(); old != nil {
		st.Slots.CompareAndSwap(old, new(SlotStats))
	}
	for _, n := range []*atomic.Int64{&st.Connections, &st.RejectedConnections, &st.EvictedClients, &st.Copies, &st.Commands, &st.Unknown,
		&st.ProtocolErrors,
		&st.InputBytes, &st.OutputBytes, &st.ErrorReplies} {
		n.Store(0)
	}
	st.mu.Lock()
	st.errors = nil
	st.mu.Unlock()
	st.ReadsBefore.Store(st.Reads.Load())
	for _, c := range st.ByCommand {
		c.Calls.Store(0)
		c.Nanos.Store(0)
		c.Rejected.Store(0)
		c.Failed.Store(0)
		c.Latency.Reset()
	}
}
