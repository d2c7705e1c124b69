package server

import (
	"iter"
	"os"
	"slices"

	"github.com/redoubt-db/redoubt/backup/archive"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/internal/objectstore"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// This file connects continuousBackup and its uploader to the rest of the node.

func (srv *Server) newContinuousBackup() *continuousBackup {
	return &continuousBackup{conf: srv.conf, clockProblem: srv.clock.Problem, otherVoters: srv.otherVoters(),
		otherShards: srv.shards.OtherOwners()}
}

func (srv *Server) startContinuousBackup() {
	host, _ := os.Hostname() // it is only shown to the operator
	srv.continuousBackup.start(archive.Options{
		Machine: srv.machine, GroupID: srv.replica.Cluster(), Log: srv.log,
		ReadIndex: srv.replica.ReadIndex, AwaitSync: srv.writer.AwaitSync, OpenStore: objectstore.Open,
		HostName: host, HasDiverged: func() bool { return len(srv.divergedAlarms()) > 0 }, SetDiverged: srv.setDiverged,
		OtherShards: srv.otherShardsWithSlots,
		IsLeader: func() bool {
			l := srv.replica.Leader()
			return l.Known && l.IsSelf
		},
	})
}

func (srv *Server) otherShardsWithSlots() (list []archive.OtherShard) {
	for name, status := range srv.shards.OtherOwners() {
		list = append(list, archive.OtherShard{GroupID: status.ID, Name: name, LogTimeMillis: status.Now})
	}
	return list
}

func (srv *Server) divergedAlarms() []sm.Alarm {
	return slices.DeleteFunc(slices.Clone(srv.machine.Alarms()), func(a sm.Alarm) bool { return a.Name != health.Diverged })
}

func (srv *Server) setDiverged(raised bool) {
	if raised {
		srv.group.SetAlarmAsync(health.Diverged, srv.replica.ID(), true)
		return
	}
	for _, a := range srv.divergedAlarms() {
		srv.group.SetAlarmAsync(a.Name, a.NodeID, false)
	}
}

// otherVoters yields the client address and the last status of each other voter that has answered.
func (srv *Server) otherVoters() iter.Seq2[string, members.PeerStatus] {
	return func(yield func(string, members.PeerStatus) bool) {
		for _, m := range srv.group.Members() {
			if peer, ok := srv.group.LastStatus(m.NodeID); ok && m.Role == replica.Voter && m.NodeID != srv.replica.ID() {
				if !yield(m.ClientAddress, peer) {
					return
				}
			}
		}
	}
}
