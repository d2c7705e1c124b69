package server

import (
	"cmp"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/members"
)

// collectHealth sends the metrics of alarms, certificates, the replication link and the shard.
func (srv *Server) collectHealth(to chan<- prometheus.Metric) {
	labeled := func(name, help string, v float64, labelsAndValues ...string) {
		var labels, values []string
		for i := 0; i < len(labelsAndValues); i += 2 {
			labels, values = append(labels, labelsAndValues[i]), append(values, strings.ToValidUTF8(labelsAndValues[i+1], "_"))
		}
		to <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, labels, nil), gauge, v, values...)
	}
	severity := health.OK
	for _, a := range srv.groupAlarms() {
		labeled("redoubt_alarm_raised", "1 for each raised alarm, with the client address of the affected member.", 1,
			"alarm", a.Name, "member", cmp.Or(a.Member, a.Node))
		severity = max(severity, health.KindOf(a.Name).Severity)
	}
	if srv.readiness.notReadyReason() != "" {
		severity = health.Outage
	}
	labeled("redoubt_health", "The group's most urgent problem: 0 is none, 1 a warning, 2 critical, 3 an outage.",
		float64(severity-health.OK))
	for _, e := range srv.certificates.active.Expiries() {
		labeled("redoubt_tls_certificate_expiry_timestamp_seconds", "When the certificate that a directive names expires.",
			float64(e.NotAfter.Unix()), "directive", e.Directive)
	}
	if l := srv.replicaLink(); l.Source != "" && srv.isLeader() {
		labeled("redoubt_replica_link_up", "1 if the leader has a link to the replication source.",
			float64(boolNumber(l.State != "connect")), "source", l.Source)
		labeled("redoubt_replica_lag_seconds", "How far the data is behind the replication source.",
			l.Lag.Seconds(), "source", l.Source)
	}
	s, isShard := srv.shards.Stats()
	if !isShard {
		return
	}
	for _, m := range []struct {
		name, help string
		value      float64
	}{
		{"redoubt_shards", "Shards in the cluster.", float64(s.ShardCount)},
		{"redoubt_shards_down", "Other shards that are unreachable, leaderless or suspended.", float64(s.DownShards)},
		{"redoubt_slots_served", "Slots that this shard serves.", float64(s.ServedSlots)},
		{"redoubt_slots_lost", "Slots of this shard whose keys are lost.", float64(s.LostSlots)},
		{"redoubt_slots_wanted", "Slots that were assigned to this shard and have not arrived yet.", float64(s.WantedSlots)},
		{"redoubt_slots_copying", "Slots that are being copied to this shard.", float64(s.CopyingSlots)},
		{"redoubt_move_progress_ratio", "The fraction of the assigned slots that have arrived; 1 if none is wanted.", s.MovedFraction},
		{"redoubt_move_stalled_seconds", "On the leader, the time since a move to this shard last made progress.",
			s.MoveStalledFor.Seconds()},
	} {
		labeled(m.name, m.help, m.value, "shard", members.FormatID(s.ShardID))
	}
}
