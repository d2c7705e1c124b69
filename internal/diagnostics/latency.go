package diagnostics

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// latencySamplesMax is how many samples of each event are kept, as in Redis.
const latencySamplesMax = 160

// LatencyMonitor keeps samples of events that took longer than a threshold.
type LatencyMonitor struct {
	thresholdNanos atomic.Int64 // nanoseconds; 0 turns the monitoring off

	mu           sync.Mutex
	eventsByName map[string]*LatencyEvent
}

// LatencyEvent holds the samples of one kind of event.
type LatencyEvent struct {
	Samples   []LatencySample // the oldest first; never empty
	MaxMillis int64           // milliseconds; also covers samples that are no longer kept
}

// LatencySample is the highest latency within one second.
type LatencySample struct {
	UnixSeconds int64 // Unix seconds
	Millis      int64
}

// Configure sets how long an event must take to be recorded. 0 turns the monitoring off.
func (l *LatencyMonitor) Configure(threshold time.Duration) { l.thresholdNanos.Store(int64(threshold)) }

// On reports whether the monitoring is on.
func (l *LatencyMonitor) On() bool { return l.thresholdNanos.Load() > 0 }

// Wants reports whether an event that took this many nanoseconds is to be recorded.
func (l *LatencyMonitor) Wants(nanos int64) bool {
	t := l.thresholdNanos.Load()
	return t > 0 && nanos >= t
}

// Observe records an event that has just ended, if it took long enough.
func (l *LatencyMonitor) Observe(event string, nanos int64) {
	if l.Wants(nanos) {
		l.Record(event, LatencySample{UnixSeconds: time.Now().Unix(), Millis: nanos / int64(time.Millisecond)})
	}
}

// Record adds a sample of an event. Of several samples within one second it keeps the highest.
func (l *LatencyMonitor) Record(event string, sample LatencySample) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.eventsByName == nil {
		l.eventsByName = map[string]*LatencyEvent{}
	}
	ev := l.eventsByName[event]
	if ev == nil {
		ev = &LatencyEvent{}
		l.eventsByName[event] = ev
	}
	ev.MaxMillis = max(ev.MaxMillis, sample.Millis)
	if n := len(ev.Samples); n > 0 && ev.Samples[n-1].UnixSeconds == sample.UnixSeconds {
		ev.Samples[n-1].Millis = max(ev.Samples[n-1].Millis, sample.Millis)
		return
	}
	if len(ev.Samples) == latencySamplesMax {
		ev.Samples = slices.Delete(ev.Samples, 0, 1)
	}
	ev.Samples = append(ev.Samples, sample)
}

// Event returns a copy of the named event. ok is false if the event has no samples.
func (l *LatencyMonitor) Event(name string) (ev LatencyEvent, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	found := l.eventsByName[name]
	if found == nil {
		return ev, false
	}
	return LatencyEvent{slices.Clone(found.Samples), found.MaxMillis}, true
}

// Events returns the sorted names of the events that have samples.
func (l *LatencyMonitor) Events() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.eventsByName))
}

// Reset deletes the named events, or all events if names is nil. It returns how many events it
// deleted.
func (l *LatencyMonitor) Reset(names []string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if names == nil {
		n = len(l.eventsByName)
		clear(l.eventsByName)
		return n
	}
	for _, name := range names {
		if l.eventsByName[name] != nil {
			delete(l.eventsByName, name)
			n++
		}
	}
	return n
}

// Graph draws the newest 80 samples as a bar chart, one column per sample, with the newest at the
// right.
func (ev *LatencyEvent) Graph(name string) string {
	low, high := ev.Samples[0].Millis, ev.Samples[0].Millis
	for _, sample := range ev.Samples {
		low, high = min(low, sample.Millis), max(high, sample.Millis)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s - high %d ms, low %d ms (all time high %d ms)\n%s\n", name, high, low, ev.MaxMillis, strings.Repeat("-", 80))
	const rows = 4
	for row := rows; row > 0; row-- {
		for _, sample := range ev.Samples[max(0, len(ev.Samples)-80):] {
			mark := byte(' ')
			if (sample.Millis-low)*rows >= int64(row-1)*max(1, high-low) {
				mark = '#'
			}
			b.WriteByte(mark)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// Report returns the part of LATENCY DOCTOR that lists the events.
func (l *LatencyMonitor) Report() string {
	if !l.On() {
		return "No events are recorded, because latency-monitor-threshold is 0. Set it to the milliseconds from which a delay matters.\n"
	}
	names := l.Events()
	if len(names) == 0 {
		return "No event has reached latency-monitor-threshold.\n"
	}
	var b strings.Builder
	for i, name := range names {
		ev, ok := l.Event(name)
		if !ok {
			continue
		}
		sum := int64(0)
		for _, sample := range ev.Samples {
			sum += sample.Millis
		}
		fmt.Fprintf(&b, "%d. %s: %d over the threshold, with %d ms on average, and %d ms at most.\n",
			i+1, name, len(ev.Samples), sum/int64(len(ev.Samples)), ev.MaxMillis)
	}
	return b.String()
}
