package server

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/etcd"
)

// openEtcd serves etcd's clients, if etcd-port is set.
func (srv *Server) openEtcd() error {
	o := etcd.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, Machine: srv.machine, Replica: srv.replica, Writer: srv.writer, Group: srv.group,
		Users: srv.users, Memory: srv.memory, Paused: srv.clients.Paused, HoldsDatabase: srv.clients.HoldsDatabase,
		CompactionMax: srv.compactionMax, FreeDisk: srv.chores.freeDiskNow,
		Others: func() int64 { return int64(srv.clients.Count().Connected) },
		Answered: func() {
			srv.stats.Commands.Add(1)
			srv.stats.Reads.Add(1)
		},
	}
	if srv.conf.Int("etcd-port") == 0 {
		etcd.Withdraw(o)
		return nil
	}
	if etcdHasTLS(srv.conf.View()) {
		o.TLS = srv.secure.Config
	}
	return etcd.Open(o, srv.etcd.Store)
}

// prepareEtcd reads the certificates for etcd-port. It runs before any client can change them.
func (srv *Server) prepareEtcd() error {
	view := srv.conf.View()
	if !etcdHasTLS(view) {
		return nil
	}
	err := srv.secure.Prepare(view)
	srv.secure.Use()
	return err
}

func etcdHasTLS(view *conf.View) bool { return view.Int("etcd-port") != 0 && view.Bool("etcd-tls") }

func (srv *Server) etcdConnections() (n int64) {
	if s := srv.etcd.Load(); s != nil {
		n, _ = s.Count()
	}
	return n
}

// tellEtcd is called when entries or a snapshot were applied.
func (srv *Server) tellEtcd() {
	if s := srv.etcd.Load(); s != nil {
		s.Applied()
	}
}

// heldHere returns the revision up to which compaction may go without a loss for this node's clients of either kind, and for groups that
// follow it. ok is false if none sets a limit.
func (srv *Server) heldHere(compacted uint64) (rev uint64, ok bool) {
	hold := func(held uint64, some bool) {
		if some && (!ok || held < rev) {
			rev, ok = held, true
		}
	}
	hold(srv.clients.Changes().Held(compacted))
	hold(srv.intake.Held(compacted))
	moving := srv.shards.Held() // a shard that copies slots reads the changes too
	hold(max(moving, compacted), moving != math.MaxUint64)
	if s := srv.etcd.Load(); s != nil {
		hold(s.Held(compacted))
	}
	return rev, ok
}

// toldHeld returns the result of heldHere as it is sent to other members: see watch.Log.Told.
func (srv *Server) toldHeld() uint64 {
	changes := srv.clients.Changes()
	if _, followed := srv.intake.Held(0); !followed && srv.etcd.Load() == nil && srv.shards.Held() == math.MaxUint64 {
		return changes.Told()
	}
	_, compacted := changes.Revisions()
	if rev, ok := srv.heldHere(compacted); ok {
		return rev + 1
	}
	return 0
}

func (srv *Server) collectEtcd(say func(name, help string, kind prometheus.ValueType, v float64)) {
	if s := srv.etcd.Load(); s != nil {
		connections, watches := s.Count()
		say("redoubt_etcd_connections", "Connections to etcd-port that are open.", gauge, float64(connections))
		say("redoubt_etcd_watches", "Watches of etcd's clients.", gauge, float64(watches))
	}
}
