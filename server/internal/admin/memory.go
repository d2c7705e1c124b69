package admin

import (
	"fmt"
	"strings"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/resp"
)

// memoryHandlers answer MEMORY.
type memoryHandlers struct{ *Node }

// commands declares MEMORY and its subcommands.
func (nd memoryHandlers) commands() []sessionCommand {
	special := func(c sessionCommand) sessionCommand {
		c.Tips = []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"}
		return c
	}
	slow := func(c sessionCommand) sessionCommand {
		return declare.WithComplexity("Grows with the memory of the process.", c)
	}
	usage := declare.WithComplexity("O(1)", declare.Node[*clients.Session]("USAGE", "key [SAMPLES count]",
		"Tells how many bytes a key takes.", "4.0.0", command.AtLeast(3), 0, 0, nil))
	usage.Keys = command.KeyAt(2)
	usage.Keys.AccessFlags = "RO"
	usage.Read = memoryUsage
	usage.Scope = command.GroupScope
	purge := slow(declare.Node("PURGE", "", "Gives unused memory back to the operating system.", "4.0.0", command.Exactly(2), 0, 0,
		nd.memoryPurge))
	purge.Tips = []string{"request_policy:all_shards", "response_policy:all_succeeded"}
	return []sessionCommand{declare.Node("MEMORY", "", "Groups the subcommands for this node's memory.", "4.0.0", command.AtLeast(2), 0, 0,
		nil,
		special(declare.Node("DOCTOR", "", "Explains in words where this node wastes memory.", "4.0.0", command.Exactly(2), 0, 0,
			nd.memoryDoctor)),
		declare.Help[*clients.Session]("4.0.0", 0),
		special(slow(declare.Node("MALLOC-STATS", "", "Shows the counters of this node's allocators.", "4.0.0", command.Exactly(2), 0, 0,
			nd.memoryMallocStats))),
		purge,
		special(declare.Node("STATS", "", "Breaks this node's memory down by purpose.", "4.0.0", command.Exactly(2), 0, 0,
			nd.memoryStats)),
		usage,
	)}
}

// memoryUsage implements MEMORY USAGE. It counts only what is in memory now, so a value that is
// only on disk counts as 0. Scripts that may write get an estimate that is equal on all members.
func memoryUsage(c *command.ReadCall) (resp.Value, error) {
	for i := 3; i < c.Len(); i += 2 {
		if !c.Is(i, "SAMPLES") || i+1 >= c.Len() {
			return argv.ErrSyntax, nil
		}
		n, err := c.Int(i + 1)
		if err != nil {
			return resp.None, err
		}
		if n < 0 {
			return argv.ErrSyntax, nil
		}
	}
	it, ok := c.View.FindUncounted(c.At(2))
	if !ok {
		return resp.Null(), nil
	}
	return resp.Int(c.View.MemoryUsage(it)), nil
}

func (nd memoryHandlers) memoryPurge(s *clients.Session, _ [][]byte) resp.Value {
	return s.RunOnPool(func() resp.Value {
		nd.ReleaseMemory(memory.ReleaseAll(nd.Machine.ReleasableBytes()), nd.Stopped())
		return resp.OK()
	})
}

// memoryStats implements MEMORY STATS. It uses Redis' names for the values that Redis also has.
func (nd memoryHandlers) memoryStats(s *clients.Session, _ [][]byte) resp.Value {
	r := nd.MemoryReport()
	var pairs []resp.Value
	add := func(name string, v resp.Value) { pairs = append(pairs, resp.BulkString(name), v) }
	number := func(name string, n int64) { add(name, resp.Int(n)) }
	double := resp.ShortDouble
	if s.Peer().LongDoubles {
		double = resp.Double
	}
	number("peak.allocated", r.peakBytes)
	number("total.allocated", r.UsedBytes)
	number("startup.allocated", 0)
	number("replication.backlog", 0)
	number("clients.slaves", 0)
	number("clients.normal", nd.Clients.Count().MemoryBytes)
	number("cluster.links", 0)
	number("aof.buffer", 0)
	number("lua.caches", 0)
	number("functions.caches", 0)
	number("overhead.total", r.overhead())
	number("keys.count", r.KeyCount)
	each := int64(0)
	if r.KeyCount > 0 {
		each = (r.dataset() + r.store.OrderedIndexBytes + r.store.HashIndexBytes) / r.KeyCount
	}
	number("keys.bytes-per-key", each)
	number("dataset.bytes", r.dataset())
	number("bounded.bytes", r.Data.UsedBytes)
	number("past.bytes", r.Data.HistoryBytes)
	add("dataset.percentage", double(100*ratio(r.dataset(), r.UsedBytes)))
	add("peak.percentage", double(100*ratio(r.UsedBytes, r.peakBytes)))
	number("allocator.allocated", r.UsedBytes)
	number("allocator.active", r.accounted()-r.executableRSSBytes)
	number("allocator.resident", r.RSSBytes)
	add("fragmentation", double(ratio(r.RSSBytes, r.UsedBytes)))
	number("fragmentation.bytes", r.RSSBytes-r.UsedBytes)
	number("index.bytes", r.store.OrderedIndexBytes+r.store.HashIndexBytes)
	number("history.bytes", r.store.HistoryBytes)
	number("engine.bytes", r.store.PebbleBytes)
	number("slack.bytes", r.store.UnusedBytes)
	number("raft.log.bytes", 0) // its memory is part of Go's heap
	number("go.heap.bytes", r.goHeapBytes)
	return resp.Map(pairs...)
}

// doctorMin is the memory use below which MEMORY DOCTOR examines nothing, as in Redis.
const doctorMin = 5 << 20

func (nd memoryHandlers) memoryDoctor(_ *clients.Session, _ [][]byte) resp.Value {
	r := nd.MemoryReport()
	if r.UsedBytes < doctorMin {
		return resp.Verbatim("This node uses too little memory for a diagnosis.\n")
	}
	var found []string
	if ratio(r.peakBytes, r.UsedBytes) > 1.5 {
		found = append(found, fmt.Sprintf("Peak memory: %s were in use once, %s are now.",
			humanBytes(r.peakBytes), humanBytes(r.UsedBytes)))
	}
	if r.store.UnusedBytes > r.store.TotalBytes/3 && r.store.UnusedBytes > 10<<20 {
		found = append(found, fmt.Sprintf("Slack: %s are taken from the system and not in use; new values will fill them.",
			humanBytes(r.store.UnusedBytes)))
	}
	if r.store.HistoryBytes > r.dataset() && r.store.HistoryBytes > 10<<20 {
		found = append(found, fmt.Sprintf("History: superseded versions take %s in memory; see history-max-age, or COMPACT.",
			humanBytes(r.store.HistoryBytes)))
	}
	if len(found) == 0 {
		return resp.Verbatim("No sign of wasted memory on this node.\n")
	}
	return resp.Verbatim("Findings about this node's memory:\n\n * " + strings.Join(found, "\n * ") +
		"\n")
}

// memoryMallocStats implements MEMORY MALLOC-STATS. It lists all memory whose use is known, next to
// the resident memory.
func (nd memoryHandlers) memoryMallocStats(_ *clients.Session, _ [][]byte) resp.Value {
	r := nd.MemoryReport()
	m := r.store
	return resp.Verbatim(fmt.Sprintf("store: records %d, values %d, elements %d, history %d, tree %d, table %d, chunks %d, slack %d, "+
		"engine %d, total %d (%d on Go's heap)\n"+
		"raft log: 0\ngo: objects %d, total %d\nc: free 0\nprogram: %d\nnamed: %d\nresident: %d\n",
		m.KeyRecordBytes, m.ValueBytes, m.ElementBytes, m.HistoryBytes, m.OrderedIndexBytes, m.HashIndexBytes, m.ChunkDirectoryBytes,
		m.UnusedBytes, m.PebbleBytes, m.TotalBytes, m.GoHeapBytes,
		r.goHeapBytes, r.goRuntimeBytes, r.executableRSSBytes, r.accounted(), r.RSSBytes))
}
