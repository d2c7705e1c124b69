package server

import (
	"cmp"
	"slices"
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redoubt-db/redoubt/internal/health"
)

// labeledDatabasesMax bounds the number of series. Further databases share one label.
const (
	labeledDatabasesMax = 100
	otherDatabases      = "other"
)

// databaseMetrics are the metrics of each database.
var databaseMetrics = []struct {
	name, help string
	kind       prometheus.ValueType
	value      func(*health.Database) int64
}{
	{"redoubt_database_bytes", "Size of each database, with the values that are on disk only. Beyond 100 databases, db is other.",
		gauge, func(d *health.Database) int64 { return d.Bytes }},
	{"redoubt_database_max_bytes", "Its database-maxmemory, or 0.",
		gauge, func(d *health.Database) int64 { return d.LimitBytes }},
	{"redoubt_database_commands_total", "Reads and writes.",
		counter, func(d *health.Database) int64 { return d.Commands }},
	{"redoubt_database_hits_total", "Keyspace hits.",
		counter, func(d *health.Database) int64 { return d.Hits }},
	{"redoubt_database_misses_total", "Keyspace misses.",
		counter, func(d *health.Database) int64 { return d.Misses }},
	{"redoubt_database_evicted_keys_total", "Evicted keys.",
		counter, func(d *health.Database) int64 { return d.Evictions }},
	{"redoubt_database_refused_writes_total", "Writes that got OOM.",
		counter, func(d *health.Database) int64 { return d.RefusedWrites }},
}

// databaseLabels chooses the databases that have their own series: the first ones that it sees. A
// choice by size would move counts out of the shared series, which Prometheus takes for a reset.
type databaseLabels struct {
	mu      sync.Mutex
	labeled map[uint32]bool
}

// group returns the databases by their label. Those with a limit are labeled first.
func (l *databaseLabels) group(databases []health.Database) map[string][]health.Database {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.labeled == nil {
		l.labeled = map[uint32]bool{}
	}
	slices.SortStableFunc(databases, func(a, b health.Database) int { return cmp.Compare(b.LimitBytes, a.LimitBytes) })
	groups := map[string][]health.Database{}
	for _, d := range databases {
		label := otherDatabases
		if l.labeled[d.Number] || len(l.labeled) < labeledDatabasesMax {
			l.labeled[d.Number], label = true, strconv.FormatUint(uint64(d.Number), 10)
		}
		groups[label] = append(groups[label], d)
	}
	return groups
}

func (srv *Server) collectDatabases(to chan<- prometheus.Metric) {
	share, _ := srv.protectedShare()
	protected := prometheus.NewDesc("redoubt_protected_ratio",
		"Share of maxmemory or max-data-size that no eviction can free. Writes are refused at 1.", nil, nil)
	to <- prometheus.MustNewConstMetric(protected, gauge, share)
	groups := srv.databaseLabels.group(srv.admin.Databases())
	for _, metric := range databaseMetrics {
		desc := prometheus.NewDesc(metric.name, metric.help, []string{"db"}, nil)
		for label, databases := range groups {
			var sum int64
			for i := range databases {
				sum += metric.value(&databases[i])
			}
			to <- prometheus.MustNewConstMetric(desc, metric.kind, float64(sum), label)
		}
	}
}
