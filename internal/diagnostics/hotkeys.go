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

	mu                    sync.Mutex
	cpuAtStart, cpuAtStop cpuReading // cpuAtStop is zero while tracking is active
	sums                  costSums
	topKeysByMetric       [Metrics]HeavyHitters
}

// costSums are the costs of all commands, of those in the selected slots, and of their sample.
type costSums struct{ Total, Selected, Sampled [Metrics]int64 }

// KeyCosts is what one node has measured in a tracking session. Members exchange it as JSON.
type KeyCosts struct {
	Sums                 costSums
	UserTime, SystemTime time.Duration
	Keys                 [Metrics][]keyCost
}

type keyCost struct {
	Key  []byte
	Cost int64
}

// reportedKeysMax limits the keys in KeyCosts. It is far above what HOTKEYS GET shows, since the
// most expensive key of a group may not be among the first at any member.
const reportedKeysMax = 512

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
	h.sums.Total[m] += cost
	if _, selected := slices.BinarySearch(h.Slots, slot); h.Slots != nil && !selected {
		return
	}
	h.sums.Selected[m] += cost
	if rand.Int64N(h.SampleOneIn) != 0 {
		return
	}
	h.sums.Sampled[m] += cost
	for i := 0; h.TrackedMetrics[m] && i < len(at); i++ {
		h.topKeysByMetric[m].Add(args[at[i]], cost/int64(len(at)))
	}
}

// Costs returns this node's results so far.
func (h *HotKeys) Costs() KeyCosts {
	end, _ := h.end()
	h.mu.Lock()
	defer h.mu.Unlock()
	c := KeyCosts{Sums: h.sums, UserTime: end.userTime - h.cpuAtStart.userTime, SystemTime: end.systemTime - h.cpuAtStart.systemTime}
	for m := range Metrics {
		for _, w := range h.topKeysByMetric[m].Top(reportedKeysMax) {
			c.Keys[m] = append(c.Keys[m], keyCost{[]byte(w.Key), w.Sum})
		}
	}
	return c
}

// end returns the reading at which tracking stopped, or the current one and 1.
func (h *HotKeys) end() (_ cpuReading, active int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.cpuAtStop.at.IsZero() {
		return readCPU(), 1
	}
	return h.cpuAtStop, 0
}

// Add adds the results of another node.
func (c *KeyCosts) Add(other KeyCosts) {
	c.UserTime += other.UserTime
	c.SystemTime += other.SystemTime
	for m := range Metrics {
		c.Sums.Total[m] += other.Sums.Total[m]
		c.Sums.Selected[m] += other.Sums.Selected[m]
		c.Sums.Sampled[m] += other.Sums.Sampled[m]
		c.Keys[m] = append(c.Keys[m], other.Keys[m]...)
	}
}

// Value returns results in the form of HOTKEYS GET. missingMembers is the number of members whose
// costs are incomplete, and slots is the number of all slots.
func (h *HotKeys) Value(c KeyCosts, missingMembers, slots int) resp.Value {
	var pairs []resp.Value
	show := func(shown bool, name string, v resp.Value) {
		if shown {
			pairs = append(pairs, resp.BulkString(name), v)
		}
	}
	end, active := h.end()
	const micro = int64(time.Microsecond)
	some := h.Slots != nil
	show(true, "tracking-active", resp.Int(active))
	show(true, "sample-ratio", resp.Int(h.SampleOneIn))
	show(true, "selected-slots", h.ranges(slots))
	show(some && h.SampleOneIn > 1, "sampled-commands-selected-slots-us", resp.Int(c.Sums.Sampled[Time]/micro))
	show(some, "all-commands-selected-slots-us", resp.Int(c.Sums.Selected[Time]/micro))
	show(true, "all-commands-all-slots-us", resp.Int(c.Sums.Total[Time]/micro))
	show(some && h.SampleOneIn > 1, "net-bytes-sampled-commands-selected-slots", resp.Int(c.Sums.Sampled[Net]))
	show(some, "net-bytes-all-commands-selected-slots", resp.Int(c.Sums.Selected[Net]))
	show(true, "net-bytes-all-commands-all-slots", resp.Int(c.Sums.Total[Net]))
	show(true, "collection-start-time-unix-ms", resp.Int(h.cpuAtStart.at.UnixMilli()))
	show(true, "collection-duration-ms", resp.Int(end.at.Sub(h.cpuAtStart.at).Milliseconds()))
	show(h.TrackedMetrics[Time], "total-cpu-time-user-ms", resp.Int(c.UserTime.Milliseconds()))
	show(h.TrackedMetrics[Time], "total-cpu-time-sys-ms", resp.Int(c.SystemTime.Milliseconds()))
	show(h.TrackedMetrics[Net], "total-net-bytes", resp.Int(c.Sums.Sampled[Net]))
	show(h.TrackedMetrics[Time], "by-cpu-time-us", h.top(c.Keys[Time], micro))
	show(h.TrackedMetrics[Net], "by-net-bytes", h.top(c.Keys[Net], 1))
	show(missingMembers > 0, "missing-members", resp.Int(int64(missingMembers)))
	return resp.Array(resp.Map(pairs...))
}

func (h *HotKeys) top(keys []keyCost, unit int64) resp.Value {
	var sums HeavyHitters
	for _, k := range keys {
		sums.Add(k.Key, k.Cost)
	}
	var list []resp.Value
	for _, w := range sums.Top(h.TopKeyCount) {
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
