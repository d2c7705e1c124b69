package diagnostics

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// LoadHistory keeps two rings: a fine one that covers the last 15 minutes, and a long one that
// covers the last 6 hours.
const (
	loadSampleEvery = 5 // seconds between two samples of the fine ring
	fineRingSize    = 180
	samplesPerMean  = 6 // fine samples that are averaged into one sample of the long ring
	longRingSize    = 720
)

// LoadHistory is a short history of a node's load, for charts. Prometheus keeps more data for
// longer, but LoadHistory works without it.
type LoadHistory struct {
	mu         sync.Mutex
	fine, long sampleRing

	// Only the goroutine that calls Due and Record uses the fields below.
	ticks int
	last  Load
}

// Load is a reading of a node's counters and gauges.
type Load struct {
	Commands int64         // commands counted so far
	Batches  uint64        // batches of writes counted so far
	Commit   time.Duration // average time from the proposal of a write until it is applied
	Memory   int64         // bytes in use
	Disk     int64         // bytes in use
}

// loadSample describes the load during one interval. A negative number means that the value is
// unknown.
type loadSample struct {
	commands    int64 // per second
	writeMicros int64 // Load.Commit in microseconds
	memory      int64 // bytes
	disk        int64 // bytes
}

type sampleRing struct {
	list []loadSample // oldest first
	at   time.Time    // when the newest sample was added
}

// Due reports whether the caller must call Record now. The caller calls Due once a second.
func (f *LoadHistory) Due() bool {
	f.ticks++
	return f.ticks%loadSampleEvery == 0
}

// Record adds a sample for the interval since the last call.
func (f *LoadHistory) Record(l Load, at time.Time) {
	now := loadSample{commands: (l.Commands - f.last.Commands) / loadSampleEvery, writeMicros: -1, memory: l.Memory, disk: l.Disk}
	if l.Commands < f.last.Commands {
		now.commands = -1 // the counters were reset
	}
	if l.Batches > f.last.Batches {
		now.writeMicros = l.Commit.Microseconds()
	}
	f.last = l
	f.add(now, at)
}

func (f *LoadHistory) add(now loadSample, at time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fine.add(now, at, fineRingSize)
	if n := len(f.fine.list); f.ticks/loadSampleEvery%samplesPerMean == 0 && n >= samplesPerMean {
		f.long.add(meanOf(f.fine.list[n-samplesPerMean:]), at, longRingSize)
	}
}

func (r *sampleRing) add(now loadSample, at time.Time, limit int) {
	if len(r.list) == limit {
		copy(r.list, r.list[1:])
		r.list = r.list[:limit-1]
	}
	r.list, r.at = append(r.list, now), at
}

// meanOf returns the averages of the samples in list. It leaves out unknown values.
func meanOf(list []loadSample) loadSample {
	mean := func(of func(*loadSample) int64) int64 {
		sum, n := int64(0), int64(0)
		for i := range list {
			if v := of(&list[i]); v >= 0 {
				sum, n = sum+v, n+1
			}
		}
		if n == 0 {
			return -1
		}
		return sum / n
	}
	return loadSample{
		commands:    mean(func(f *loadSample) int64 { return f.commands }),
		writeMicros: mean(func(f *loadSample) int64 { return f.writeMicros }),
		memory:      mean(func(f *loadSample) int64 { return f.memory }),
		disk:        mean(func(f *loadSample) int64 { return f.disk }),
	}
}

// Value returns the reply to RAFT FIGURES: one array for each kind of value, the oldest value
// first. The values are at equal intervals, and the last one is of the time "now".
func (f *LoadHistory) Value(span time.Duration) resp.Value {
	f.mu.Lock()
	defer f.mu.Unlock()
	ring, step := &f.fine, loadSampleEvery*time.Second
	if span > fineRingSize*step {
		ring, step = &f.long, samplesPerMean*step
	}
	list := ring.list[max(0, len(ring.list)-int(span/step)):]
	column := func(of func(*loadSample) int64) resp.Value {
		values := make([]resp.Value, len(list))
		for i := range list {
			values[i] = resp.Int(of(&list[i]))
		}
		return resp.Array(values...)
	}
	at := int64(0)
	if len(list) > 0 {
		at = ring.at.UnixMilli()
	}
	return resp.Map(
		resp.BulkString("now"), resp.Int(at),
		resp.BulkString("step"), resp.Int(step.Milliseconds()),
		resp.BulkString("commands"), column(func(f *loadSample) int64 { return f.commands }),
		resp.BulkString("write-us"), column(func(f *loadSample) int64 { return f.writeMicros }),
		resp.BulkString("memory"), column(func(f *loadSample) int64 { return f.memory }),
		resp.BulkString("disk"), column(func(f *loadSample) int64 { return f.disk }),
	)
}
