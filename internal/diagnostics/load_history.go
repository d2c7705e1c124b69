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
	mu                           sync.Mutex
	fineSamples, longTermSamples sampleRing

	// Only the goroutine that calls Due and Record uses the fields below.
	ticks       int
	lastReading LoadReading
}

// LoadReading is a reading of a node's counters and gauges.
type LoadReading struct {
	CommandCount  int64         // commands counted so far
	BatchCount    uint64        // batches of writes counted so far
	CommitLatency time.Duration // average time from the proposal of a write until it is applied
	MemoryBytes   int64         // bytes in use
	DiskBytes     int64         // bytes in use

	Hits, Misses, Evictions int64 // counted so far
	CountedBytes            int64 // what is compared with maxmemory
	DataBytes               int64 // what is compared with max-data-size
}

// loadSample describes the load during one interval. A negative number means that the value is
// unknown.
type loadSample struct {
	commandsPerSecond int64 // per second
	commitMicros      int64 // LoadReading.CommitLatency in microseconds
	memoryBytes       int64 // bytes
	diskBytes         int64 // bytes

	hits, misses, evictions int64 // per minute, so that a single one is not rounded away
	countedBytes, dataBytes int64
}

type sampleRing struct {
	samples  []loadSample // oldest first
	newestAt time.Time    // when the newest sample was added
}

// Due reports whether the caller must call Record now. The caller calls Due once a second.
func (h *LoadHistory) Due() bool {
	h.ticks++
	return h.ticks%loadSampleEvery == 0
}

// Record adds a sample for the interval since the last call.
func (h *LoadHistory) Record(l LoadReading, at time.Time) {
	now := loadSample{commandsPerSecond: (l.CommandCount - h.lastReading.CommandCount) / loadSampleEvery, commitMicros: -1,
		memoryBytes: l.MemoryBytes, diskBytes: l.DiskBytes, countedBytes: l.CountedBytes, dataBytes: l.DataBytes,
		hits: perMinute(h.lastReading.Hits, l.Hits), misses: perMinute(h.lastReading.Misses, l.Misses),
		evictions: perMinute(h.lastReading.Evictions, l.Evictions)}
	if l.CommandCount < h.lastReading.CommandCount {
		now.commandsPerSecond = -1 // the counters were reset
	}
	if l.BatchCount > h.lastReading.BatchCount {
		now.commitMicros = l.CommitLatency.Microseconds()
	}
	h.lastReading = l
	h.add(now, at)
}

// perMinute returns the rate of a counter between two samples, or -1 if the counter was reset.
func perMinute(before, now int64) int64 { return max(-1, (now-before)*60/loadSampleEvery) }

func (h *LoadHistory) add(now loadSample, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fineSamples.add(now, at, fineRingSize)
	if n := len(h.fineSamples.samples); h.ticks/loadSampleEvery%samplesPerMean == 0 && n >= samplesPerMean {
		h.longTermSamples.add(meanOf(h.fineSamples.samples[n-samplesPerMean:]), at, longRingSize)
	}
}

func (r *sampleRing) add(now loadSample, at time.Time, limit int) {
	if len(r.samples) == limit {
		copy(r.samples, r.samples[1:])
		r.samples = r.samples[:limit-1]
	}
	r.samples, r.newestAt = append(r.samples, now), at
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
		commandsPerSecond: mean(func(f *loadSample) int64 { return f.commandsPerSecond }),
		commitMicros:      mean(func(f *loadSample) int64 { return f.commitMicros }),
		memoryBytes:       mean(func(f *loadSample) int64 { return f.memoryBytes }),
		diskBytes:         mean(func(f *loadSample) int64 { return f.diskBytes }),
		hits:              mean(func(f *loadSample) int64 { return f.hits }),
		misses:            mean(func(f *loadSample) int64 { return f.misses }),
		evictions:         mean(func(f *loadSample) int64 { return f.evictions }),
		countedBytes:      mean(func(f *loadSample) int64 { return f.countedBytes }),
		dataBytes:         mean(func(f *loadSample) int64 { return f.dataBytes }),
	}
}

// Value returns the reply to RAFT FIGURES: one array for each kind of value, the oldest value
// first. The values are at equal intervals, and the last one is of the time "now".
func (h *LoadHistory) Value(span time.Duration) resp.Value {
	h.mu.Lock()
	defer h.mu.Unlock()
	ring, step := &h.fineSamples, loadSampleEvery*time.Second
	if span > fineRingSize*step {
		ring, step = &h.longTermSamples, samplesPerMean*step
	}
	list := ring.samples[max(0, len(ring.samples)-int(span/step)):]
	column := func(of func(*loadSample) int64) resp.Value {
		values := make([]resp.Value, len(list))
		for i := range list {
			values[i] = resp.Int(of(&list[i]))
		}
		return resp.Array(values...)
	}
	at := int64(0)
	if len(list) > 0 {
		at = ring.newestAt.UnixMilli()
	}
	return resp.Map(
		resp.BulkString("now"), resp.Int(at),
		resp.BulkString("step"), resp.Int(step.Milliseconds()),
		resp.BulkString("commands"), column(func(f *loadSample) int64 { return f.commandsPerSecond }),
		resp.BulkString("write-us"), column(func(f *loadSample) int64 { return f.commitMicros }),
		resp.BulkString("memory"), column(func(f *loadSample) int64 { return f.memoryBytes }),
		resp.BulkString("disk"), column(func(f *loadSample) int64 { return f.diskBytes }),
		resp.BulkString("hits-per-minute"), column(func(f *loadSample) int64 { return f.hits }),
		resp.BulkString("misses-per-minute"), column(func(f *loadSample) int64 { return f.misses }),
		resp.BulkString("evictions-per-minute"), column(func(f *loadSample) int64 { return f.evictions }),
		resp.BulkString("counted-memory"), column(func(f *loadSample) int64 { return f.countedBytes }),
		resp.BulkString("data-size"), column(func(f *loadSample) int64 { return f.dataBytes }),
	)
}
