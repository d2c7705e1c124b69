package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
)

// slotMetrics are the metrics of CLUSTER SLOT-STATS, in the order of the reply. All but the first
// need cluster-slot-stats-enabled.
var slotMetrics = [...]string{"key-count", "memory-bytes", "cpu-usec", "network-bytes-in", "network-bytes-out"}

// slotStatsQuery has the arguments of CLUSTER SLOT-STATS.
type slotStatsQuery struct {
	firstSlot, lastSlot int
	sortMetricIndex     int // by which slots are sorted
	sortDirection       int // 1 is ascending, -1 descending, 0 by slot
	limit               int
}

// slotLimitDefault is the LIMIT of ORDERBY by default.
const slotLimitDefault = 16

func (q *slotStatsQuery) parse(args [][]byte, metrics []string) (errReply resp.Value) {
	if argv.Is(args[2], "ORDERBY") {
		return q.parseOrder(args[3:], metrics)
	}
	if !argv.Is(args[2], "SLOTSRANGE") || len(args) != 5 {
		return argv.WrongSubcommand("CLUSTER", args[1])
	}
	first, ok := argv.Uint(args[3])
	last, ok2 := argv.Uint(args[4])
	switch {
	case !ok || !ok2 || max(first, last) >= slot.Count:
		return resp.Error("ERR Invalid or out of range slot")
	case first > last:
		return resp.Error(fmt.Sprintf("ERR Start slot number %d is greater than end slot number %d", first, last))
	}
	*q = slotStatsQuery{firstSlot: int(first), lastSlot: int(last), limit: slot.Count}
	return resp.None
}

func (q *slotStatsQuery) parseOrder(args [][]byte, metrics []string) (errReply resp.Value) {
	*q = slotStatsQuery{lastSlot: slot.Count - 1, sortMetricIndex: slices.Index(metrics, strings.ToLower(string(args[0]))),
		sortDirection: -1,
		limit:         slotLimitDefault}
	if q.sortMetricIndex < 0 {
		return resp.Error("ERR Unrecognized sort metric for ORDERBY.")
	}
	for i, limits, orders := 1, 0, 0; i < len(args); i++ {
		switch {
		case argv.Is(args[i], "LIMIT") && i+1 < len(args):
			i++
			n, ok := argv.Uint(args[i])
			if !ok || n < 1 || n > slot.Count {
				return resp.Error("ERR Limit has to lie in between 1 and 16384 (maximum number of slots).")
			}
			q.limit, limits = int(n), limits+1
		case argv.Is(args[i], "ASC"):
			q.sortDirection, orders = 1, orders+1
		case argv.Is(args[i], "DESC"):
			orders++
		default:
			return argv.ErrSyntax
		}
		if limits > 1 || orders > 1 {
			return resp.Error("ERR Multiple filters of the same type are disallowed.")
		}
	}
	return resp.None
}

// clusterSlotStats runs CLUSTER SLOT-STATS. Keys are counted when a client asks, so that no write
// pays for it.
func (nd clusterHandlers) clusterSlotStats(s *clients.Session, args [][]byte) resp.Value {
	stats, metrics := nd.Stats.Slots.Load(), slotMetrics[:]
	if stats == nil {
		stats, metrics = new(diagnostics.SlotStats), metrics[:1]
	}
	var q slotStatsQuery
	if errReply := q.parse(args, metrics); !errReply.IsNone() {
		return errReply
	}
	return s.RunOnPool(func() resp.Value {
		sizes, err := shards.Measure(nd.Machine)
		if err != nil {
			return resp.Error(err.Error())
		}
		var rows []slotStatsRow
		for n := q.firstSlot; n <= q.lastSlot; n++ {
			if of := &stats.BySlot[n]; nd.Machine.Slots().Serves(n) {
				rows = append(rows, slotStatsRow{
					n, [...]int64{sizes[n].Keys, sizes[n].Bytes, of.Nanos.Load() / 1000, of.BytesIn.Load(), of.BytesOut.Load()},
				})
			}
		}
		return q.reply(rows, metrics)
	})
}

type slotStatsRow struct {
	slot         int
	metricValues [len(slotMetrics)]int64
}

func (q *slotStatsQuery) reply(rows []slotStatsRow, metrics []string) resp.Value {
	slices.SortStableFunc(rows, func(a, b slotStatsRow) int {
		return q.sortDirection * cmp.Compare(a.metricValues[q.sortMetricIndex], b.metricValues[q.sortMetricIndex])
	})
	var list []resp.Value
	for _, row := range rows[:min(len(rows), q.limit)] {
		var pairs []resp.Value
		for i, name := range metrics {
			pairs = append(pairs, resp.BulkString(name), resp.Int(row.metricValues[i]))
		}
		list = append(list, resp.Array(resp.Int(int64(row.slot)), resp.Map(pairs...)))
	}
	return resp.Array(list...)
}
