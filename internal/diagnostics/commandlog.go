// Package diagnostics records what the operators of a node want to know: slow commands, latency
// samples, refused commands, failed logins, and the load. All records are in memory and limited in
// size. The zero value of each type is ready for use. Any goroutine may use the types, except where
// a comment names one goroutine.
package diagnostics

import (
	"bytes"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// An entry of the slow log keeps only a part of a long command. The limits are those of Redis.
const (
	slowArgsMax = 32 // arguments; if there were more, the last one says how many
	// ArgumentMax is how many bytes of an argument are kept.
	ArgumentMax = 128
)

// CommandLog keeps the commands that reached a threshold: of nanoseconds in the slow log, of bytes
// in the logs of large requests and replies.
type CommandLog struct {
	threshold  atomic.Int64 // a negative threshold turns the log off
	entriesMax atomic.Int64 // maximum number of entries

	mu          sync.Mutex
	entries     []LoggedCommand // a ring once it is full: the newest entry is just before oldestIndex
	oldestIndex int             // index of the oldest entry
	nextID      int64           // ID of the next entry
}

// LoggedCommand is an entry of a CommandLog.
type LoggedCommand struct {
	ID              int64 // set by Record
	At              time.Time
	MicrosOrBytes   int64 // as it is shown: microseconds or bytes
	Args            [][]byte
	OmittedArgCount int    // number of arguments after Args that the caller has dropped
	ClientAddr      string // address of the client
	ClientName      string // connection name, as set with CLIENT SETNAME

	// For LATENCY DOCTOR:
	CommandName string // such as "xinfo|stream"; empty for a session command
	DB          uint32
	FirstKey    []byte // the first key; nil if there is none, or if it is longer than loggedKeyMax
}

const loggedKeyMax = 1024

// Configure sets the threshold, and how many entries are kept. A negative threshold turns the log
// off.
func (l *CommandLog) Configure(threshold, limit int64) {
	l.threshold.Store(threshold)
	l.entriesMax.Store(limit)
}

// Wants reports whether a command of this many nanoseconds or bytes is to be logged.
func (l *CommandLog) Wants(n int64) bool {
	t := l.threshold.Load()
	return t >= 0 && n >= t
}

// NeedsWriteArgs reports whether the threshold is so low that the server must keep a copy of each
// write's arguments until the write is applied.
func (l *CommandLog) NeedsWriteArgs() bool {
	t := l.threshold.Load()
	return t >= 0 && t < slowWritesBelow
}

// slowWritesBelow is the threshold, in nanoseconds, below which the arguments of every write are
// kept. Apply itself reports the arguments of slower writes: see sm.SlowCommandNanos.
const slowWritesBelow = int64(time.Millisecond)

// Record adds a command. It copies the arguments, so the caller may reuse them.
func (l *CommandLog) Record(c LoggedCommand) {
	c.Args = trimmed(c.Args, len(c.Args)+c.OmittedArgCount)
	if len(c.FirstKey) > loggedKeyMax {
		c.FirstKey = nil
	}
	c.FirstKey = bytes.Clone(c.FirstKey)
	l.mu.Lock()
	defer l.mu.Unlock()
	c.ID = l.nextID
	l.nextID++
	limit := int(l.entriesMax.Load())
	l.fit(limit)
	switch {
	case limit == 0:
	case len(l.entries) < limit:
		l.entries = append(l.entries, c)
	default:
		l.entries[l.oldestIndex] = c
		l.oldestIndex = (l.oldestIndex + 1) % limit
	}
}

// fit drops the oldest entries beyond limit. Unless the ring has exactly limit entries, fit also
// moves the oldest entry to index 0, so that Record can append.
func (l *CommandLog) fit(limit int) {
	if len(l.entries) == limit || len(l.entries) < limit && l.oldestIndex == 0 {
		return
	}
	ordered := append(append([]LoggedCommand(nil), l.entries[l.oldestIndex:]...), l.entries[:l.oldestIndex]...)
	if len(ordered) > limit {
		ordered = ordered[len(ordered)-limit:]
	}
	l.entries, l.oldestIndex = ordered, 0
}

// Newest returns up to count entries, the newest first.
func (l *CommandLog) Newest(count int) []LoggedCommand {
	l.mu.Lock()
	defer l.mu.Unlock()
	count = max(0, min(count, len(l.entries)))
	list := make([]LoggedCommand, count)
	for i := range list {
		list[i] = l.entries[(l.oldestIndex+len(l.entries)-1-i)%len(l.entries)]
	}
	return list
}

// Max returns how many entries the log keeps.
func (l *CommandLog) Max() int { return int(l.entriesMax.Load()) }

// Len returns the number of entries.
func (l *CommandLog) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.entries)
}

// Reset deletes all entries. New entries continue the sequence of IDs.
func (l *CommandLog) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries, l.oldestIndex = nil, 0
}

// trimmed returns a copy of the first of n arguments, shortened to the limits of the slow log.
func trimmed(args [][]byte, n int) [][]byte {
	result := make([][]byte, 0, min(n, slowArgsMax))
	for i, a := range args {
		if n > slowArgsMax && i == slowArgsMax-1 {
			result = append(result, fmt.Appendf(nil, "... (%d more arguments)", n-slowArgsMax+1))
			break
		}
		if len(a) > ArgumentMax {
			result = append(result, fmt.Appendf(nil, "%s... (%d more bytes)", a[:ArgumentMax], len(a)-ArgumentMax))
			continue
		}
		result = append(result, append([]byte(nil), a...))
	}
	return result
}
