package server

import (
	"io"
	"iter"
	"math/rand/v2"
	"path/filepath"

	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// The size of a memtable in bytes is memTableLeast plus a random part below memTableMore. Each node chooses it anew at each start. All members
// apply the same entries, and flush a memtable when it is full. With equal sizes they would all flush at the same moment. With different
// sizes, the members that are not flushing can form a quorum.
const (
	memTableLeast = 6 << 20
	memTableMore  = 4 << 20
)

// pastShare limits the memory of one collection that is read as of a past revision: to 1/pastShare of this node's memory.
const pastShare = 4

// openReplica opens the state machine and this node's member of the Raft group.
func (srv *Server) openReplica(dir string, o Options) error {
	own, from := &srv.group.Own, &srv.group.Origin
	srv.machine = sm.New(srv.clients.Hooks(sm.Options{
		Store: mvcc.Options{
			MaxMemory:     srv.conf.Bytes("maxmemory"),
			PastBytes:     srv.memory / pastShare,
			MemTableBytes: memTableLeast + rand.Uint64N(memTableMore),
			Seed:          from.Seed,
			Anew:          from.Fresh,
			Run:           pool.SideBySide,
			Background:    func(work func()) { go work() },
			Logger:        pebbleLogger{srv.log, srv.fatal},
			OpenFiles:     o.OwnFiles / 2,
			Trouble:       srv.trouble.tell,
			Gaps:          memory.Gaps,
			BeginTable:    srv.trouble.pause,
			Damaged:       srv.damaged(dir),
			Heavy:         o.Heavy,
			Ahead:         srv.writer.AwaitSync,
		},
		Fill:       srv.intake.Fill(),
		Uses:       &srv.writer.Uses,
		Semantics:  srv.knows,
		Local:      srv.writer.Local,
		Applied:    srv.writer.Applied,
		Incarnated: srv.writer.Incarnated,
		Alarms:     srv.alarmed,
		Members:    srv.placeMembers,
		Said:       func(list []keyspace.Message, _ int) { srv.sentinels.Hear(list, srv.mono()) },
		ScriptLog:  srv.scriptSaid,
	}))
	srv.intake.Join(srv.machine)
	srv.shards.Join(srv.machine)
	srv.clients.Join(srv.machine)
	heartbeat, election := from.Timing.Ticks()
	rep, err := replica.Open(replica.Options{
		Tick:           members.Tick,
		HeartbeatTicks: heartbeat,
		ElectionTicks:  election,
		TLS:            own.TLS,
		Dir:            filepath.Join(dir, "raft"),
		MachineDir:     filepath.Join(dir, "data"),
		Address:        own.Raft,
		Listen:         own.Listen,
		Join:           from.Cluster,
		Addresses:      from.Known,
		OnMembers:      srv.group.Look,
		Machine:        machineAdapter{srv.machine, srv},
		Logger:         srv.log,
		OnFatal:        srv.fatal,
		Accept:         o.OwnFiles / 4,
	})
	if err != nil {
		return err
	}
	srv.replica = rep
	srv.writer.Start(srv.machine, rep)
	return nil
}

// machineAdapter is the state machine with the methods that package replica calls.
type machineAdapter struct {
	*sm.Machine
	srv *Server
}

// Apply applies committed entries.
func (a machineAdapter) Apply(entries iter.Seq2[uint64, []byte]) error {
	defer a.srv.tellEtcd()
	return a.srv.clients.Apply(entries)
}

// Recover loads a snapshot.
func (a machineAdapter) Recover(r io.Reader, stop <-chan struct{}) error {
	if err := a.Machine.Recover(r, stop); err != nil {
		return err
	}
	a.srv.clients.Recovered()
	a.srv.writer.Recovered()
	a.srv.tellEtcd()
	return nil
}

// Prepare pins the current state for a snapshot.
func (a machineAdapter) Prepare() (replica.SnapshotSource, error) {
	return a.Machine.Prepare()
}
