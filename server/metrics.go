package server

import (
	"runtime"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
)

// metricsCollector collects the metrics for each request of /metrics. It reads counters that the
// server keeps anyway, so metrics cost commands nothing.
type metricsCollector struct{ srv *Server }

// metricSpec declares one metric. readValue is called for each request of /metrics.
type metricSpec struct {
	name, help string
	kind       prometheus.ValueType
	readValue  func(srv *Server) float64
}

const (
	gauge   = prometheus.GaugeValue
	counter = prometheus.CounterValue
)

// nodeMetrics returns the metrics without labels whose values are read one by one.
func nodeMetrics() []metricSpec {
	return []metricSpec{
		{"redoubt_up_seconds", "Time since the process started.", gauge, func(srv *Server) float64 { return srv.clock.Up().Seconds() }},
		{"redoubt_ready", "1 if this node has started and knows a leader; /readyz asks a quorum as well.", gauge, func(
			srv *Server,
		) float64 {
			return float64(boolNumber(srv.readiness.notReadyReason() == ""))
		}},
		{"redoubt_connections", "Client connections that are open.", gauge, func(srv *Server) float64 {
			return float64(srv.clients.Count().ConnectedClients)
		}},
		{"redoubt_connections_total", "Client connections accepted.", counter, func(srv *Server) float64 {
			return float64(srv.stats.TotalConnections.Load())
		}},
		{"redoubt_connections_rejected_total", "Client connections refused, as there were too many.", counter, func(srv *Server) float64 {
			return float64(srv.stats.RejectedConnections.Load())
		}},
		{"redoubt_connections_evicted_total", "Client connections closed, as all together took more memory than maxmemory-clients.",
			counter, func(srv *Server) float64 { return float64(srv.stats.EvictedClients.Load()) }},
		{"redoubt_clients_blocked", "Clients that wait in a blocking command.", gauge, func(srv *Server) float64 {
			return float64(srv.clients.Count().BlockedClients)
		}},
		{"redoubt_input_bytes_total", "Bytes read from clients.", counter, func(srv *Server) float64 {
			return float64(srv.stats.InputBytes.Load())
		}},
		{"redoubt_output_bytes_total", "Bytes written to clients.", counter, func(srv *Server) float64 {
			return float64(srv.stats.OutputBytes.Load())
		}},
		{"redoubt_error_replies_total", "Replies that were errors.", counter, func(srv *Server) float64 {
			return float64(srv.stats.ErrorReplies.Load())
		}},
		{"redoubt_keys_expired_total", "Keys that have expired.", counter, func(srv *Server) float64 {
			return float64(srv.admin.Removals().ExpiredKeyCount)
		}},
		{"redoubt_keys_evicted_total", "Keys evicted for lack of memory.", counter, func(srv *Server) float64 {
			return float64(srv.admin.Removals().EvictedKeyCount)
		}},
		{"redoubt_pubsub_channels", "Channels with subscribers on this node.", gauge, func(srv *Server) float64 {
			return float64(srv.clients.Count().PubSubChannels)
		}},
		{"redoubt_pubsub_patterns", "Patterns with subscribers on this node.", gauge, func(srv *Server) float64 {
			return float64(srv.clients.Count().PubSubPatterns)
		}},
		{"redoubt_slowlog_length", "Entries of the slow log.", gauge, func(srv *Server) float64 {
			return float64(srv.stats.SlowLog.Len())
		}},
		{"redoubt_batches_applied_total", "Batches applied, of all nodes.", counter, func(srv *Server) float64 {
			return float64(srv.machine.Stats().ExecutedBatches)
		}},
		{"redoubt_requests_applied_total", "Requests applied, of all nodes.", counter, func(srv *Server) float64 {
			return float64(srv.machine.Stats().ExecutedRequests)
		}},
		{"redoubt_log_bytes_applied_total", "Bytes of log entries applied.", counter, func(srv *Server) float64 {
			return float64(srv.machine.Stats().AppliedBytes)
		}},
		{"redoubt_handler_panics_total", "Commands rolled back because their handler panicked.", counter, func(srv *Server) float64 {
			return float64(srv.machine.Stats().HandlerPanics)
		}},
		{"redoubt_log_time_lag_seconds", "How far applied log time is behind this node's estimate.", gauge, func(srv *Server) float64 {
			return srv.logTimeLag().Seconds()
		}},
		{"redoubt_alarm_nospace", "1 while writes that need more disk space are refused.", gauge, func(srv *Server) float64 {
			return float64(boolNumber(srv.writer.GrowthGuard.DiskSpaceLow.Load() || srv.writer.GrowthGuard.OverQuota.Load() ||
				srv.writer.GrowthGuard.QuorumDiskFull.Load()))
		}},
		{"redoubt_alarms", "Alarms that are raised, as RAFT ALARM LIST shows them.", gauge, func(srv *Server) float64 {
			return float64(len(srv.group.Alarms()))
		}},
		{"redoubt_alarm_nomemory", "1 while writes that need more memory are refused.", gauge, func(srv *Server) float64 {
			return float64(boolNumber(srv.writer.RefusesForMemory()))
		}},
	}
}

// Describe sends nothing, since the metrics depend on which commands were called. The registry then
// checks them when they are collected.
func (metricsCollector) Describe(chan<- *prometheus.Desc) {}

// Collect sends all metrics. It is called for each request of /metrics.
func (c metricsCollector) Collect(to chan<- prometheus.Metric) {
	srv := c.srv
	emit := func(name, help string, kind prometheus.ValueType, v float64) {
		to <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), kind, v)
	}
	for _, m := range nodeMetrics() {
		emit(m.name, m.help, m.kind, m.readValue(srv))
	}
	srv.collectHealth(to)
	srv.collectGroup(to)
	srv.collectLeaseWaits(to)
	srv.collectRaft(emit)
	collectAdmission(emit, srv.clients.Count().Admission, srv.stats.AbandonedPipelines.Load())
	srv.collectData(emit)
	srv.collectDatabases(to)
	srv.collectEtcd(emit)
	srv.continuousBackup.collect(emit)
	srv.collectCommands(to)
	srv.collectStages(to)
}

// collectGroup sends the version of the program, the sync times of the Raft log and the round trips
// to the other members.
func (srv *Server) collectGroup(to chan<- prometheus.Metric) {
	build := prometheus.NewDesc("redoubt_build_info", "1, with the version of the program and of Go.", []string{
		"version", "go_version",
	}, nil)
	to <- prometheus.MustNewConstMetric(build, gauge, 1, srv.version, runtime.Version())
	syncs := srv.replica.SyncTimes()
	fsync := prometheus.NewDesc("redoubt_fsync_seconds", "Time to have a record of the Raft log on the disk.", nil, nil)
	to <- prometheus.MustNewConstHistogram(fsync, syncs.Count, syncs.Sum.Seconds(), syncs.CumulativeBuckets)
	trip := prometheus.NewDesc("redoubt_member_round_trip_seconds",
		"The shortest recent round trip to another member, by its client address.", []string{"member"}, nil)
	for _, m := range srv.group.Members() {
		if h, ok := srv.group.RecentStatus(m.NodeID); ok && h.RoundTrip() > 0 {
			to <- prometheus.MustNewConstMetric(trip, gauge, h.RoundTrip().Seconds(), memberLabel(m))
		}
	}
}

type emitMetric func(name, help string, kind prometheus.ValueType, v float64)

func (srv *Server) collectRaft(emit emitMetric) {
	r := srv.replica.Info()
	emit("redoubt_raft_term", "Raft's term.", gauge, float64(r.Term))
	emit("redoubt_raft_has_leader", "1 if this node knows a leader.", gauge, float64(boolNumber(r.Leader.Known)))
	emit("redoubt_raft_is_leader", "1 if this node leads.", gauge, float64(boolNumber(r.Leader.Known && r.Leader.IsSelf)))
	emit("redoubt_raft_members", "Members of the group.", gauge, float64(len(r.Members)))
	emit("redoubt_raft_applied_index", "Index of the last entry applied.", gauge, float64(r.AppliedIndex))
	emit("redoubt_raft_log_entries", "Entries that the log holds.", gauge, float64(r.LastLogIndex-r.FirstLogIndex+1))
	emit("redoubt_leader_changes_total", "Times that this node has seen another member begin to lead.", counter,
		float64(srv.replica.LeaderChanges()))
	if free, err := diskspace.Free(srv.conf.String("dir")); err == nil {
		emit("redoubt_disk_free_bytes", "Free disk space that the server may use.", gauge, float64(free))
	}
	counts := srv.writer.Batcher.Counts()
	requests, bytes := srv.writer.Batcher.Backlog()
	emit("redoubt_commit_seconds", "Moving average of the time from proposing a batch to applying it.", gauge,
		counts.CommitLatency.Seconds())
	emit("redoubt_batches_proposed_again_total", "Proposals of batches proposed before.", counter, float64(counts.RetriedProposals))
	emit("redoubt_batches_given_up_total", "Batches that found no quorum in time.", counter, float64(counts.AbandonedBatches))
	emit("redoubt_backlog_requests", "Requests that wait for a batch or are in flight.", gauge, float64(requests))
	emit("redoubt_backlog_bytes", "Size of the requests that wait for a batch or are in flight.", gauge, float64(bytes))
}

func collectAdmission(emit emitMetric, st budget.Stats, abandoned int64) {
	emit("redoubt_overloaded", "1 if writes have just waited half a second or more to be admitted.", gauge,
		float64(boolNumber(st.IsOverloaded)))
	emit("redoubt_clients_waiting_to_write", "Connections whose next write waits to be admitted.", gauge, float64(st.WaitingWriters))
	emit("redoubt_clients_waiting_for_handshake", "Connections whose TLS handshake waits for a CPU.", gauge, float64(st.WaitingHandshakes))
	emit("redoubt_write_budget_used_bytes", "Memory of the clients' writes that are in flight.", gauge, float64(st.WriteBytes))
	emit("redoubt_write_budget_bytes", "Memory of writes in flight at which further writes wait.", gauge, float64(st.WriteBytesMax))
	emit("redoubt_abandoned_pipelines_total", "Connections whose waiting commands were dropped, since their client had given up.", counter,
		float64(abandoned))
}

func (srv *Server) collectData(emit emitMetric) {
	memory := srv.admin.MemoryReport()
	emit("redoubt_memory_used_bytes", "Memory in use for data and Go's heap, used_memory of INFO.", gauge, float64(memory.UsedBytes))
	emit("redoubt_memory_resident_bytes", "Memory of the process as the kernel counts it.", gauge, float64(memory.RSSBytes))
	emit("redoubt_memory_counted_bytes", "The part of the used memory that maxmemory limits.", gauge, float64(memory.CountedBytes))
	emit("redoubt_memory_max_bytes", "The directive maxmemory; 0 is no limit.", gauge, float64(srv.conf.Bytes("maxmemory")))
	emit("redoubt_data_size_bytes", "Size of the data with the values that are on disk only, data_size of INFO.", gauge,
		float64(memory.DataSize()))
	emit("redoubt_data_cold_bytes", "Size of the values that are on disk only.", gauge, float64(memory.Data.ColdBytes))
	emit("redoubt_data_disk_reads_total", "Values that were read from disk.", counter, float64(memory.DiskReads))
	emit("redoubt_data_max_bytes", "The directive max-data-size; 0 is no limit.", gauge, float64(srv.conf.Bytes("max-data-size")))
	emit("redoubt_keys", "Keys in all databases.", gauge, float64(memory.KeyCount))
	hits, misses := srv.machine.Lookups.Load()
	emit("redoubt_keyspace_hits_total", "Lookups by this node's reads that found the key.", counter, float64(hits))
	emit("redoubt_keyspace_misses_total", "Lookups by this node's reads that found no key.", counter, float64(misses))
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return
	}
	store := srv.machine.Space().Store
	history := store.History()
	emit("redoubt_revision", "The current main revision.", gauge, float64(store.Revision()))
	emit("redoubt_revision_compacted", "The compacted revision.", gauge, float64(store.Compacted()))
	emit("redoubt_history_versions", "Superseded versions kept.", gauge, float64(history.VersionCount))
	emit("redoubt_history_bytes", "Estimated disk space of superseded versions.", gauge, float64(history.DiskBytes))
	emit("redoubt_disk_bytes", "Disk space that the state takes.", gauge, float64(store.DiskUsed()))
}

// collectCommands sends the statistics of each command that was called, with its name as a label.
// The name of a subcommand is container|name.
func (srv *Server) collectCommands(to chan<- prometheus.Metric) {
	labels := []string{"command"}
	calls := prometheus.NewDesc("redoubt_commands_total", "Commands run, by name.", labels, nil)
	seconds := prometheus.NewDesc("redoubt_command_seconds_total", "Time spent running commands.", labels, nil)
	failed := prometheus.NewDesc("redoubt_commands_failed_total", "Commands that ended in an error.", labels, nil)
	rejected := prometheus.NewDesc("redoubt_commands_rejected_total", "Commands refused before they were run.", labels, nil)
	latency := prometheus.NewDesc("redoubt_command_latency_seconds", "Run time of commands, while latency-tracking is on.", labels, nil)
	for _, st := range srv.stats.ByCommand {
		n := st.Calls.Load()
		failures := st.FailedCalls.Load()
		rejections := st.RejectedCalls.Load()
		if n+failures+rejections == 0 {
			continue
		}
		name := strings.ToValidUTF8(st.Name, "_")
		to <- prometheus.MustNewConstMetric(calls, counter, float64(n), name)
		to <- prometheus.MustNewConstMetric(seconds, counter, float64(st.TotalNanos.Load())/1e9, name)
		to <- prometheus.MustNewConstMetric(failed, counter, float64(failures), name)
		to <- prometheus.MustNewConstMetric(rejected, counter, float64(rejections), name)
		if d, ok := st.Latency.Read(); ok {
			to <- prometheus.MustNewConstHistogram(latency, d.RunCount, float64(d.Sum)/1e9, d.Bounds(), name)
		}
	}
}

func boolNumber(b bool) int {
	if b {
		return 1
	}
	return 0
}
