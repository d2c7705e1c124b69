package diagnostics

import (
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// CostMetric is a measure of what commands cost.
type CostMetric uint8

// The metrics.
const (
	Time CostMetric = iota // nanoseconds that commands ran
	Net                    // bytes of requests and replies
	Metrics
)

// HotKeysOptions are the options of HOTKEYS START.
type HotKeysOptions struct {
	TrackedMetrics [Metrics]bool
	TopKeyCount    int   // keys to show
	SampleOneIn    int64 // one in this many commands is attributed to its keys
	Slots          []int // sorted; nil: all
}

// HotKeys is one tracking session that finds the most expensive keys.
type HotKeys struct {
	HotKeysOptions

	mu                                        sync.Mutex
	cpuAtStart, cpuAtStop                     cpuReading // cpuAtStop is zero while tracking is active
	totalCost, selectedSlotsCost, sampledCost [Metrics]int64
	topKeysByMetric                           [Metrics]HeavyHitters
}

// cpuReading is a reading of the clock and of this process's CPU time.
type cpuReading struct {
	at                   time.Time
	userTime, systemTime time.Duration
}

func readCPU() cpuReading {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail with these arguments
	return cpuReading{time.Now(), time.Duration(u.Utime.Nano()), time.Duration(u.Stime.Nano())}
}

// StartHotKeys starts tracking.
func StartHotKeys(o HotKeysOptions) *HotKeys {
	return &HotKeys{HotKeysOptions: o, cpuAtStart: readCPU()}
}

// Stop stops tracking.
func (h *HotKeys) Stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cpuAtStop = readCPU()
}

// Add records the cost of a command and divides it among its keys. at has the positions of the keys
// in args, and slot is the slot of the first key.
func (h *HotKeys) Add(m CostMetric, cost int64, slot int, args [][]byte, at []int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.totalCost[m] += cost
	if _, selected := slices.BinarySearch(h.Slots, slot); h.Slots != nil && !selected {
		return
	}
	h.selectedSlotsCost[m] += cost
	if rand.Int64N(h.SampleOneIn) != 0 {
		return
	}
	h.sampledCost[m] += cost
	for i := 0; h.TrackedMetrics[m] && i < len(at); i++ {
		h.topKeysByMetric[m].Add(args[at[i]], cost/int64(len(at)))
	}
}

// Value returns the results in the form of HOTKEYS GET. slots is the number of all slots.
func (h *HotKeys) Value(slots int) resp.Value {
	h.mu.Lock()
	defer h.mu.Unlock()
	var pairs []resp.Value
	show := func(shown bool, name string, v resp.Value) {
		if shown {
			pairs = append(pairs, resp.BulkString(name), v)
		}
	}
	end, active := h.cpuAtStop, int64(0)
	if end.at.IsZero() {
		end, active = readCPU(), 1
	}
	const micro = int64(time.Microsecond)
	some := h.Slots != nil
	show(true, "tracking-active", resp.Int(active))
	show(true, "sample-ratio", resp.Int(h.SampleOneIn))
	show(true, "selected-slots", h.ranges(slots))
	show(some && h.SampleOneIn > 1, "sampled-commands-selected-slots-us", resp.Int(h.sampledCost[Time]/micro))
	show(some, "all-commands-selected-slots-us", resp.Int(h.selectedSlotsCost[Time]/micro))
	show(true, "all-commands-all-slots-us", resp.Int(h.totalCost[Time]/micro))
	show(some && h.SampleOneIn > 1, "net-bytes-sampled-commands-selected-slots", resp.Int(h.sampledCost[Net]))
	show(some, "net-bytes-all-commands-selected-slots", resp.Int(h.selectedSlotsCost[Net]))
	show(true, "net-bytes-all-commands-all-slots", resp.Int(h.totalCost[Net]))
	show(true, "collection-start-time-unix-ms", resp.Int(h.cpuAtStart.at.UnixMilli()))
	show(true, "collection-duration-ms", resp.Int(end.at.Sub(h.cpuAtStart.at).Milliseconds()))
	show(h.TrackedMetrics[Time], "total-cpu-time-user-ms", resp.Int((end.userTime - h.cpuAtStart.userTime).Milliseconds()))
	show(h.TrackedMetrics[Time], "total-cpu-time-sys-ms", resp.Int((end.systemTime - h.cpuAtStart.systemTime).Milliseconds()))
	show(h.TrackedMetrics[Net], "total-net-bytes", resp.Int(h.sampledCost[Net]))
	show(h.TrackedMetrics[Time], "by-cpu-time-us", h.top(Time, micro))
	show(h.TrackedMetrics[Net], "by-net-bytes", h.top(Net, 1))
	return resp.Array(resp.Map(pairs...))
}

func (h *HotKeys) top(m CostMetric, unit int64) resp.Value {
	var list []resp.Value
	for _, w := range h.topKeysByMetric[m].Top(h.TopKeyCount) {
		list = append(list, resp.BulkString(w.Key), resp.Int(w.Sum/unit))
	}
	return resp.Array(list...)
}

// ranges returns the selected slots: 5, 6, 7 and 9 are [5 7] [9].
func (h *HotKeys) ranges(slots int) resp.Value {
	if h.Slots == nil {
		return resp.Array(resp.Array(resp.Int(0), resp.Int(int64(slots-1))))
	}
	var list []resp.Value
	for rest := h.Slots; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n] == rest[0]+n {
			n++
		}
		ends := []resp.Value{resp.Int(int64(rest[0])), resp.Int(int64(rest[n-1]))}
		list, rest = append(list, resp.Array(ends[:min(n, 2)]...)), rest[n:]
	}
	return resp.Array(list...)
}
