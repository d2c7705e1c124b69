package diagnostics

import (
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// Metric is a measure of what commands cost.
type Metric uint8

// The metrics.
const (
	Time Metric = iota // nanoseconds that commands ran
	Net                // bytes of requests and replies
	Metrics
)

// HotOptions are the options of HOTKEYS START.
type HotOptions struct {
	By     [Metrics]bool
	Count  int   // keys to show
	Sample int64 // one in this many commands is attributed to its keys
	Slots  []int // sorted; nil: all
}

// HotKeys is one tracking session that finds the most expensive keys.
type HotKeys struct {
	HotOptions

	mu                     sync.Mutex
	began, stopped         cpuReading // stopped is zero while tracking is active
	all, selected, sampled [Metrics]int64
	keys                   [Metrics]HeavyHitters
}

// cpuReading is a reading of the clock and of this process's CPU time.
type cpuReading struct {
	at           time.Time
	user, system time.Duration
}

func readCPU() cpuReading {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail with these arguments
	return cpuReading{time.Now(), time.Duration(u.Utime.Nano()), time.Duration(u.Stime.Nano())}
}

// StartHotKeys starts tracking.
func StartHotKeys(o HotOptions) *HotKeys { return &HotKeys{HotOptions: o, began: readCPU()} }

// Stop stops tracking.
func (h *HotKeys) Stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = readCPU()
}

// Add records the cost of a command and divides it among its keys. at has the positions of the keys
// in args, and slot is the slot of the first key.
func (h *HotKeys) Add(m Metric, cost int64, slot int, args [][]byte, at []int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all[m] += cost
	if _, selected := slices.BinarySearch(h.Slots, slot); h.Slots != nil && !selected {
		return
	}
	h.selected[m] += cost
	if rand.Int64N(h.Sample) != 0 {
		return
	}
	h.sampled[m] += cost
	for i := 0; h.By[m] && i < len(at); i++ {
		h.keys[m].Add(args[at[i]], cost/int64(len(at)))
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
	end, active := h.stopped, int64(0)
	if end.at.IsZero() {
		end, active = readCPU(), 1
	}
	const micro = int64(time.Microsecond)
	some := h.Slots != nil
	show(true, "tracking-active", resp.Int(active))
	show(true, "sample-ratio", resp.Int(h.Sample))
	show(true, "selected-slots", h.ranges(slots))
	show(some && h.Sample > 1, "sampled-commands-selected-slots-us", resp.Int(h.sampled[Time]/micro))
	show(some, "all-commands-selected-slots-us", resp.Int(h.selected[Time]/micro))
	show(true, "all-commands-all-slots-us", resp.Int(h.all[Time]/micro))
	show(some && h.Sample > 1, "net-bytes-sampled-commands-selected-slots", resp.Int(h.sampled[Net]))
	show(some, "net-bytes-all-commands-selected-slots", resp.Int(h.selected[Net]))
	show(true, "net-bytes-all-commands-all-slots", resp.Int(h.all[Net]))
	show(true, "collection-start-time-unix-ms", resp.Int(h.began.at.UnixMilli()))
	show(true, "collection-duration-ms", resp.Int(end.at.Sub(h.began.at).Milliseconds()))
	show(h.By[Time], "total-cpu-time-user-ms", resp.Int((end.user - h.began.user).Milliseconds()))
	show(h.By[Time], "total-cpu-time-sys-ms", resp.Int((end.system - h.began.system).Milliseconds()))
	show(h.By[Net], "total-net-bytes", resp.Int(h.sampled[Net]))
	show(h.By[Time], "by-cpu-time-us", h.top(Time, micro))
	show(h.By[Net], "by-net-bytes", h.top(Net, 1))
	return resp.Array(resp.Map(pairs...))
}

func (h *HotKeys) top(m Metric, unit int64) resp.Value {
	var list []resp.Value
	for _, w := range h.keys[m].Top(h.Count) {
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
