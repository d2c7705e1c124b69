package diagnostics

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// Figures keeps two rings: a fine one that covers the last 15 minutes, and a long one that covers the last 6 hours.
const (
	figuresEvery = 5   // seconds between two figures of the fine ring
	figuresFine  = 180 // size of the fine ring
	figuresMean  = 6   // fine figures that are averaged into one figure of the long ring
	figuresLong  = 720 // size of the long ring
)

// Figures is a short history of a node's load, for charts. Prometheus keeps more data for longer; Figures works without Prometheus.
type Figures struct {
	mu         sync.Mutex
	fine, long figureRing

	// Only the goroutine that calls Due and Note uses the fields below.
	turns int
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

// figure describes the load during one interval. A negative number means that the value is unknown.
type figure struct {
	commands int64 // per second
	write    int64 // Load.Commit in microseconds
	memory   int64 // bytes
	disk     int64 // bytes
}

type figureRing struct {
	list []figure  // oldest first
	at   time.Time // when the newest figure was added
}

// Due reports whether the caller must call Note now. The caller calls Due once a second.
func (f *Figures) Due() bool {
	f.turns++
	return f.turns%figuresEvery == 0
}

// Note adds a figure for the interval since the last call.
func (f *Figures) Note(l Load, at time.Time) {
	now := figure{commands: (l.Commands - f.last.Commands) / figuresEvery, write: -1, memory: l.Memory, disk: l.Disk}
	if l.Commands < f.last.Commands {
		now.commands = -1 // the counters were reset
	}
	if l.Batches > f.last.Batches {
		now.write = l.Commit.Microseconds()
	}
	f.last = l
	f.add(now, at)
}

func (f *Figures) add(now figure, at time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fine.add(now, at, figuresFine)
	if n := len(f.fine.list); f.turns/figuresEvery%figuresMean == 0 && n >= figuresMean {
		f.long.add(meanOf(f.fine.list[n-figuresMean:]), at, figuresLong)
	}
}

func (r *figureRing) add(now figure, at time.Time, limit int) {
	if len(r.list) == limit {
		copy(r.list, r.list[1:])
		r.list = r.list[:limit-1]
	}
	r.list, r.at = append(r.list, now), at
}

// meanOf returns the averages of the figures in list. It leaves out unknown values.
func meanOf(list []figure) figure {
	mean := func(of func(*figure) int64) int64 {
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
	return figure{
		commands: mean(func(f *figure) int64 { return f.commands }),
		write:    mean(func(f *figure) int64 { return f.write }),
		memory:   mean(func(f *figure) int64 { return f.memory }),
		disk:     mean(func(f *figure) int64 { return f.disk }),
	}
}

// Value returns the reply to RAFT FIGURES: one array for each kind of value, the oldest value first. The values are at equal intervals, and the last
// one is of the time "now".
func (f *Figures) Value(span time.Duration) resp.Value {
	f.mu.Lock()
	defer f.mu.Unlock()
	ring, step := &f.fine, figuresEvery*time.Second
	if span > figuresFine*step {
		ring, step = &f.long, figuresMean*step
	}
	list := ring.list[max(0, len(ring.list)-int(span/step)):]
	column := func(of func(*figure) int64) resp.Value {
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
		resp.BulkString("commands"), column(func(f *figure) int64 { return f.commands }),
		resp.BulkString("write-us"), column(func(f *figure) int64 { return f.write }),
		resp.BulkString("memory"), column(func(f *figure) int64 { return f.memory }),
		resp.BulkString("disk"), column(func(f *figure) int64 { return f.disk }),
	)
}
