package server

import (
	"cmp"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
)

// This file shows how long clients wait, in the metrics, and describes the group for
// LATENCY DOCTOR.

func (srv *Server) groupLatency() diagnostics.GroupLatency {
	leader := srv.replica.Leader()
	group := diagnostics.GroupLatency{HasLeader: leader.Known, DiskSaveMedian: srv.replica.DiskTime()}
	for _, m := range srv.group.AllMembers() {
		waits := srv.replica.LeaseWaits(m.NodeID)
		delaysNobody := m.Role == replica.Local && !waits.HasLease && waits.Stalls == 0
		if m.NodeID == srv.replica.ID() || delaysNobody {
			continue
		}
		acks := srv.replica.AckTimes(m.NodeID)
		other := diagnostics.MemberLatency{
			Name: cmp.Or(m.ClientAddress, members.FormatID(m.NodeID)), IsLeader: leader.Known && leader.ID == m.NodeID,
			AckMedian: acks.Median, LongestAck: acks.Longest,
			LeaseStalls: waits.Stalls, LeaseWait: waits.Total, LeaseBackoff: waits.Backoff, LeaseWaitShare: waits.Share,
		}
		if m.ClientAddress != "" { // members without a client port cannot be asked
			other.SinceLastResponse = srv.group.Silence(m.NodeID)
		}
		if m.Role == replica.Local { // nobody waits while it starts, or after it has left
			other.LongestAck, other.SinceLastResponse = 0, 0
		}
		if status, ok := srv.group.RecentStatus(m.NodeID); ok {
			other.RoundTrip, other.DiskSaveMedian = status.RoundTrip(), time.Duration(status.DiskSaveMicros)*time.Microsecond
		}
		group.OtherMembers = append(group.OtherMembers, other)
	}
	return group
}

// collectLeaseWaits sends, at the leader, for how long writes have waited for each other member.
func (srv *Server) collectLeaseWaits(to chan<- prometheus.Metric) {
	if !srv.isLeader() {
		return
	}
	waits := map[string]time.Duration{} // two members may briefly have one address
	for _, m := range srv.group.AllMembers() {
		if m.NodeID != srv.replica.ID() {
			waits[memberLabel(m)] += srv.replica.LeaseWaits(m.NodeID).Total
		}
	}
	desc := prometheus.NewDesc("redoubt_member_lease_wait_seconds_total",
		"Time for which writes have waited for a member's read lease, by its client address. Only the leader has it.",
		[]string{"member"}, nil)
	for label, wait := range waits { // the registry sorts them
		to <- prometheus.MustNewConstMetric(desc, counter, wait.Seconds(), label)
	}
}

func memberLabel(m members.Member) string {
	return strings.ToValidUTF8(cmp.Or(m.ClientAddress, members.FormatID(m.NodeID)), "_")
}

// collectStages sends a histogram for each stage but fsync, which has redoubt_fsync_seconds.
func (srv *Server) collectStages(to chan<- prometheus.Metric) {
	for _, h := range []struct {
		stage      diagnostics.LatencyStage
		name, help string
	}{
		{diagnostics.StageWrite, "redoubt_write_seconds", "Time from parsing a client's write to sending its reply."},
		{diagnostics.StageQueue, "redoubt_write_queue_seconds", "Time until a write's batch is proposed."},
		{diagnostics.StageReplication, "redoubt_write_replication_seconds", "Time from the proposal until this node starts to apply it."},
		{diagnostics.StageApply, "redoubt_write_apply_seconds", "Time to apply a write's whole batch."},
		{diagnostics.StageReadWait, "redoubt_read_wait_seconds", "Time from parsing a client's read until it may run."},
	} {
		d := srv.stats.StageLatencies.Total(h.stage)
		to <- prometheus.MustNewConstHistogram(prometheus.NewDesc(h.name, h.help, nil, nil), d.Count(), d.Sum(), d.Buckets())
	}
}
