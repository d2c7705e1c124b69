package server

import (
	"fmt"
	"runtime/metrics"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/malloc"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/mvcc"
)

// memoryReport has the values for INFO memory, the MEMORY commands and the metrics, in bytes unless
// noted.
type memoryReport struct {
	store         mvcc.MemoryStats
	data          mvcc.DataMemory
	heap          int64 // objects on Go's heap: live ones, and dead ones that are not collected yet
	runtime       int64 // all memory that Go's runtime has from the system
	native        int64 // memory from C's allocator that the store does not use: that of the Raft log
	allocatorFree int64 // free memory that C's allocator keeps
	used          int64 // the sum of store, heap and native
	peak          int64 // the highest used of any report so far
	rss           int64 // resident memory, as the kernel counts it
	program       int64 // part of rss: pages of the program's file
	machineTotal  int64 // memory of the machine
	keys          int64 // number of keys in all databases

	scripts, libraries, scriptBytes int // numbers of scripts and of function libraries, and the bytes of their texts
	functions                       int // number of functions in all libraries
}

// memoryPeak is the highest memory use that any report has found.
type memoryPeak struct{ atomic.Int64 }

// raise returns the peak after a report of n bytes.
func (p *memoryPeak) raise(n int64) int64 {
	for {
		old := p.Load()
		if n <= old || p.CompareAndSwap(old, n) {
			return max(n, old)
		}
	}
}

func (srv *Server) memoryReport() (r memoryReport) {
	if srv.machine.RLock() {
		space := srv.machine.Space()
		r.store, r.data = space.Store.MemoryUsed(), space.Store.DataMemory()
		r.scripts, r.libraries, r.scriptBytes = space.ScriptsInUse()
		r.functions = srv.machine.Functions()
		view := space.Store.View()
		for _, db := range view.Databases() {
			r.keys += int64(view.Len(view.Keyspace(db.Database)))
		}
	}
	srv.machine.RUnlock()
	samples := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	r.heap = int64(samples[0].Value.Uint64())
	r.runtime = int64(samples[1].Value.Uint64() - samples[2].Value.Uint64())
	r.countNative(malloc.InUse())
	r.used = r.store.Total - r.store.Heap + r.heap + r.native
	r.peak = srv.peak.raise(r.used)
	r.rss, r.program = memory.Resident()
	r.machineTotal = memory.OfMachine()
	return r
}

// countNative adds the statistics of C's allocator. If c is zero, there are none, and Pebble's
// memory lies on Go's heap.
func (r *memoryReport) countNative(c malloc.Stats) {
	if c.Used == 0 {
		r.store.Heap += r.store.Engine
		return
	}
	r.native, r.allocatorFree = max(0, c.Used-r.store.Engine-r.store.Reserved), c.Free
}

// accounted returns all memory whose use is known. It may be slightly more than rss.
func (r *memoryReport) accounted() int64 {
	return r.store.Total - r.store.Heap + r.runtime + r.native + r.allocatorFree + r.program
}

// dataset returns the memory of the live keys, with their elements and with the values that are in
// memory.
func (r *memoryReport) dataset() int64 { return r.store.Records + r.store.Values + r.store.Elements }

// overhead returns the rest of used: index, history, engine and Go's heap.
func (r *memoryReport) overhead() int64 { return r.used - r.dataset() }

func infoMemory(srv *Server, w *infoWriter) {
	r := srv.memoryReport()
	w.size("used_memory", r.used)
	w.size("used_memory_rss", r.rss)
	w.size("used_memory_peak", r.peak)
	w.field("used_memory_peak_perc", percent(r.used, r.peak))
	w.field("used_memory_overhead", r.overhead())
	w.field("used_memory_startup", 0)
	w.field("used_memory_dataset", r.dataset())
	w.field("used_memory_dataset_perc", percent(r.dataset(), r.used))
	w.field("used_memory_history", r.store.History)
	w.field("used_memory_index", r.store.Tree+r.store.Table)
	w.field("used_memory_slack", r.store.Slack)
	w.field("used_memory_engine", r.store.Engine)
	w.field("used_memory_raft_log", r.native)
	w.field("used_memory_go_heap", r.heap)
	w.field("used_memory_go_total", r.runtime)
	w.field("allocator_allocated", r.used)
	w.field("allocator_active", r.accounted()-r.program)
	w.field("allocator_resident", r.rss)
	w.size("total_system_memory", r.machineTotal)
	w.size("used_memory_lua", 0)
	w.size("used_memory_scripts", int64(r.scriptBytes))
	w.field("number_of_cached_scripts", r.scripts)
	w.field("number_of_functions", r.functions)
	w.field("number_of_libraries", r.libraries)
	w.size("maxmemory", srv.conf.Bytes("maxmemory"))
	w.field("maxmemory_policy", srv.conf.String("maxmemory-policy"))
	w.size("max_data_size", srv.conf.Bytes("max-data-size"))
	w.size("data_size", r.data.Size()-r.data.History)
	w.size("data_size_cold", r.data.Cold)
	w.field("mem_not_counted_for_evict", r.used-r.data.Used+srv.writer.PinnedBytes(r.data))
	w.field("mem_fragmentation_ratio", fmt.Sprintf("%.2f", ratio(r.rss, r.used)))
	w.field("mem_fragmentation_bytes", r.rss-r.used)
	w.field("mem_clients_slaves", 0)
	w.field("mem_clients_normal", srv.clients.Count().Bytes)
	w.field("mem_cluster_links", 0)
	w.field("mem_aof_buffer", 0)
	w.field("mem_allocator", "go")
	w.field("active_defrag_running", boolNumber(srv.defragRunning.Load()))
	w.field("lazyfree_pending_objects", 0)
	w.field("lazyfreed_objects", sinceReset(srv.droppedCollections(), &srv.stats.DroppedBefore))
}

func ratio(a, b int64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}

func percent(a, b int64) string { return fmt.Sprintf("%.2f%%", 100*ratio(a, b)) }
