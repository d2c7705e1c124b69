// Package server serves clients: it has the listeners, sessions, dispatch, transactions, the commands about
// connections and the node, and the periodic work of the leader.
package server

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/diagnostics"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/fromredis"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/members/sentinel"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/replica/aio"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/server/internal/console"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/sm"
	watching "github.com/redoubt-db/redoubt/watch"
)

// Options are the settings of a node that is started.
type Options struct {
	Conf *conf.Set
	Log  *slog.Logger
	// Fatal is called if the node cannot go on, for example because the disk under the log is full or broken. It should
	// log the reason and end the process. If it is nil, the reason is only logged.
	Fatal func(reason string)
	// Shutdown is called when a client asks the process to end, possibly before Open returns. It must not block.
	Shutdown func(by string)
	// Heavy is called when work begins that keeps a processor busy for long, and when it ends. It must return soon.
	// It may be nil.
	Heavy func(begins bool)
	// Version is the program's version, as INFO shows it.
	Version string
	// Semantics is the newest semantics version that this node knows. By default it is the program's.
	Semantics uint64
	// Commands are the declarations of the commands on keys. The default is command.Families.
	Commands [][]command.Spec
	// Recognition is how long a node that forms a new cluster waits before it accepts writes. If members of another cluster know its
	// address, they contact it in this time, and it raises an alarm: see AdmitClaim of package cluster.
	Recognition time.Duration
	// Wall is this machine's wall clock; time.Now by default.
	Wall func() time.Time
	// OwnFiles is the number of file descriptors reserved for everything but clients. Half of them are for the store, and a quarter
	// for connections from other members. 0 means no limit.
	OwnFiles int
	// ClientRoom returns how many of the given number of clients this process has file descriptors for. Nil means all.
	ClientRoom func(clients int64) int64
	// SocketPerm is the mode of the unix socket if unixsocketperm is not set. 0 leaves the mode to the umask.
	SocketPerm os.FileMode
	// Import is the path of a redis-server's data that a new node loads: an RDB file, an append-only file, or the folder of an append-only
	// file. By default the node looks for such files in its own directory. It ignores them if it has data already, joins other nodes, or
	// follows another server by replicaof.
	Import string
}

// Server is one running node.
type Server struct {
	conf    *conf.Set
	log     *slog.Logger
	version string
	runID   string
	knows   uint64 // newest semantics version that this node knows
	clock   *members.Clock
	table   *command.Table
	public  *command.Table // table with the names that rename-command gives
	entries map[string]*entry
	bySpec  map[*command.Spec]*entry
	lock    *os.File
	memory  int64 // bytes of memory that this process may use; 0 if unknown

	machine *sm.Machine
	replica *replica.Replica
	batcher *replica.Batcher[*sm.Local]
	ready   atomic.Pointer[replica.Batcher[*sm.Local]] // batcher, for callbacks that may run before it is made; nil until then
	locals  localPool

	loops          []*loop
	net            *network
	secure         tlsconf.Current // after the start it changes only under conf.Set's lock
	pool           *pool
	chores         *chores
	group          *members.Group
	loading        atomic.Bool // Open has not finished
	clients        clientList
	clientMemory   clientMemory
	nextClient     atomic.Uint64
	limits         atomic.Pointer[limits]
	pause          pauseState
	guard          guard
	disk           diskspace.Disk
	freeing        atomic.Bool // the Raft log is being compacted because the disk is full
	room           room
	uses           keyspace.Uses
	stats          stats
	slow           diagnostics.SlowLog
	wrongPasswords diagnostics.WrongPasswords
	users          *accounts.Users
	aclLog         diagnostics.Refusals
	latency        diagnostics.Latency
	histograms     atomic.Bool // whether latency-tracking is on
	saves          saves
	backups        backups
	exports        exports
	intake         *fromredis.Intake
	probes         *probes // nil without metrics-port
	rates          diagnostics.Rates
	figures        diagnostics.Figures
	journal        console.Journal
	monitors       monitors
	hub            hub
	changes        *watching.Log // committed changes, for the clients that follow them
	waiters        waiters
	peak           memoryPeak
	applyTime      atomic.Int64 // nanoseconds per op that it took to apply the last batch of this node
	applyStart     int64        // monotonic time when apply began that batch; used only by the goroutine that applies
	applyOps       int          // number of ops in that batch; used only by the goroutine that applies
	changed        atomic.Int64 // number of changes applied, from the writes of all nodes
	counted        atomic.Int64 // value of changed when freeGarbage last ran
	owed           atomic.Int64 // number of changes for which no batch has freed garbage yet
	pace           atomic.Int64 // see freeAtOnce
	garbage        atomic.Int64 // versions that compaction has yet to free, as lookForGarbage last counted them

	opening   atomic.Bool  // the start is reading the store
	lonely    atomic.Int64 // monotonic time when a probe first found that the node waits only for other members; 0 if it does not
	sentinels sentinel.Sentinels

	syncer  *aio.Syncer                     // syncs the Raft log while entries are applied; nil if the system cannot
	besides atomic.Pointer[replica.Replica] // the replica whose log syncer syncs; nil without syncer

	trouble    trouble
	shutdown   func(by string)
	fatal      func(reason string)       // Options.Fatal
	socketPerm os.FileMode               // Options.SocketPerm
	clientRoom func(clients int64) int64 // Options.ClientRoom
	closed     sync.Once
}

// Open starts a node in this order: directory, state machine, Raft, client ports, replay of the log. When it returns,
// the node serves clients.
func Open(o Options) (*Server, error) {
	if o.Fatal == nil {
		o.Fatal = func(reason string) { o.Log.Error(reason) }
	}
	srv := &Server{memory: memory.Limit(), conf: o.Conf, log: o.Log, version: o.Version, clock: members.NewClock(o.Wall), knows: cmp.Or(o.Semantics, sm.NewestSemantics), shutdown: o.Shutdown, fatal: o.Fatal, clientRoom: o.ClientRoom, socketPerm: o.SocketPerm, trouble: trouble{log: o.Log}}
	srv.keepLog()
	srv.disk.Conf, srv.disk.Log, srv.disk.Full = srv.conf, srv.log, srv.diskFull
	srv.changes = srv.newChangeLog()
	srv.hub.caches.Post = postNotices
	srv.runID = fmt.Sprintf("%016x%016x%08x", rand.Uint64(), rand.Uint64(), rand.Uint32())
	if o.Commands == nil {
		o.Commands = command.Families()
	}
	srv.table, srv.entries = bind(o.Commands, sessionFamilies())
	srv.users = srv.newUsers()
	numberCommands(srv.users.Commands, srv.entries)
	srv.intake = srv.newIntake()
	if err := errors.Join(srv.users.TakeGiven(), srv.rename()); err != nil {
		return nil, err
	}
	srv.public = srv.publicTable()
	srv.bySpec = bySpec(srv.entries)
	srv.applyConf(nil)
	srv.conf.Subscribe(srv.applyConf)
	dir := o.Conf.String("dir")
	if err := srv.openDir(dir); err != nil {
		return nil, err
	}
	srv.loading.Store(true)
	srv.group = srv.newGroup(dir)
	started := make(chan struct{})
	defer close(started)
	go srv.reportStart(started)
	var err error
	if srv.probes, err = startProbes(srv); err != nil {
		srv.lock.Close()
		return nil, err
	}
	if err := srv.openMember(dir, o); err != nil {
		srv.probes.stop()
		srv.lock.Close()
		return nil, err
	}
	srv.pool = newPool(o.Heavy)
	srv.group.Start(srv.replica, srv.machine)
	if err := errors.Join(srv.probes.measure(srv), srv.beginServing(o.Recognition)); err != nil {
		srv.Close()
		return nil, err
	}
	return srv, nil
}

// openMember finds out which cluster this node belongs to, and opens its state and its log.
func (srv *Server) openMember(dir string, o Options) error {
	if err := srv.group.Find(); err != nil {
		return err
	}
	if len(srv.group.Origin.Contacts) > 0 {
		srv.users.AdoptPassword()
	}
	if err := srv.intake.Find(dir, o.Import, !srv.group.Origin.Fresh || srv.group.Origin.Cluster != 0); err != nil {
		return err
	}
	srv.opening.Store(true)
	defer srv.opening.Store(false)
	if err := srv.openReplica(dir, o); err != nil {
		return adviseOpen(dir, err)
	}
	return nil
}

// beginServing opens the client ports first, because other members may have to ask this node before any of them can go
// on. Then it waits until the log is replayed and the first entry of this process is applied. Last, it starts the
// work that needs both.
func (srv *Server) beginServing(recognition time.Duration) error {
	if err := srv.listen(); err != nil {
		return err
	}
	go srv.endWhenRemoved()
	recognized := time.After(recognition)
	<-srv.batcher.Ready()
	if srv.group.Founds() {
		<-recognized
		srv.group.AdmitClaim()
	}
	srv.clock.Observe(srv.machine.LogTime())
	srv.saves.begin(srv.revision())
	if err := srv.group.LoadDirectives(); err != nil {
		return err
	}
	if err := srv.group.StartClock(); err != nil {
		return err
	}
	srv.uses.Begin(srv.clock.Estimate())
	srv.chores = startChores(srv)
	srv.group.CompareContent()
	srv.group.AwaitTime()
	srv.group.BeNewest()
	if err := srv.users.Settle(); err != nil {
		return err
	}
	if err := srv.intake.Import(srv.replica.Base); err != nil {
		return err
	}
	srv.loading.Store(false)
	srv.group.Look()
	srv.replica.ReadIndex(func(error) {}) // a cluster of one needs one confirmed read before it can read without Raft: see ReadsAtOnce
	return nil
}

// isReady reports whether the log is replayed and the first entry of this process is applied.
func (srv *Server) isReady() bool {
	select {
	case <-srv.batcher.Ready():
		return true
	default:
		return false
	}
}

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
	srv.machine = sm.New(sm.Options{
		Table:    srv.table,
		Panicked: srv.panicked,
		ReplyMax: srv.replyMax,
		Store: mvcc.Options{
			MaxMemory:     srv.conf.Bytes("maxmemory"),
			PastBytes:     srv.memory / pastShare,
			MemTableBytes: memTableLeast + rand.Uint64N(memTableMore),
			Seed:          from.Seed,
			Anew:          from.Fresh,
			Run:           sideBySide,
			Logger:        pebbleLogger{srv.log, srv.fatal},
			OpenFiles:     o.OwnFiles / 2,
			Trouble:       srv.trouble.tell,
			BeginTable:    srv.trouble.pause,
			Damaged:       srv.damaged(dir),
			Heavy:         o.Heavy,
			Ahead:         srv.settleLog,
		},
		Fill:       srv.intake.Fill(),
		Uses:       &srv.uses,
		Semantics:  srv.knows,
		Local:      srv.local,
		Applied:    srv.applied,
		Incarnated: srv.incarnated,
		Alarms:     srv.alarmed,
		Users:      srv.users.Follow,
		Denied:     srv.scriptDenied,
		Members:    srv.placeMembers,
		Listening:  srv.hub.listening,
		Said:       srv.said,
		OnCommit:   srv.committed,
		Cached:     srv.hub.caches.read,
		Blocked:    srv.commandBlocked,
		Audience:   srv.hub.audience,
		ScriptLog:  srv.scriptSaid,
	})
	srv.intake.Join(srv.machine)
	srv.machine.ShowScripts(scriptWitness{srv})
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
	srv.batcher = replica.NewBatcher(rep, replica.BatcherOptions[*sm.Local]{
		Seal:         srv.seal,
		Incarnate:    func(node, nonce uint64) []byte { return sm.AppendIncarnate(nil, node, nonce) },
		Now:          srv.clock.Estimate,
		Seed:         srv.seed,
		NewLocal:     srv.locals.get,
		Settled:      srv.settled,
		WriteTimeout: writeTimeout(srv.conf.View()),
		Gather:       replica.Gather{Fraction: 5, Max: time.Millisecond},
	})
	srv.ready.Store(srv.batcher)
	return nil
}

func (srv *Server) seal(dst []byte, h replica.Header, body []byte) []byte {
	return sm.SealBatchFor(srv.machine.Semantics(), dst, sm.Header(h), body)
}

// local returns where the replies go of a batch that is about to be applied. It returns nil if this process did not
// propose the batch. Only the goroutine that applies calls it.
func (srv *Server) local(node, incarnation, number uint64) *sm.Local {
	b := srv.ready.Load()
	if b == nil || node != srv.replica.ID() {
		return nil
	}
	srv.applyStart = srv.mono()
	local, _ := b.InFlight(incarnation, number)
	if local != nil {
		srv.applyOps = len(local.Ops)
	}
	return local
}

// applied is called for each batch of any member after its commit to the engine. Only the goroutine that applies calls it.
func (srv *Server) applied(node, _, number uint64) {
	srv.hub.caches.Tell()
	srv.lookAround(false)
	b := srv.ready.Load()
	if b == nil {
		return
	}
	srv.clock.Observe(srv.machine.LogTime())
	if node != srv.replica.ID() {
		return
	}
	srv.applyTime.Store((srv.mono() - srv.applyStart) / int64(max(1, srv.applyOps)))
	b.Applied(number)
}

func (srv *Server) incarnated(node, nonce, incarnation uint64) {
	if b := srv.ready.Load(); b != nil && node == srv.replica.ID() {
		b.Incarnated(nonce, incarnation)
	}
}

func (srv *Server) mono() int64  { return srv.clock.Mono() }
func (srv *Server) seed() uint64 { return rand.Uint64() }

// machineAdapter is the state machine with the methods that package replica calls.
type machineAdapter struct {
	*sm.Machine
	srv *Server
}

// Apply applies committed entries.
func (a machineAdapter) Apply(entries iter.Seq2[uint64, []byte]) error {
	if a.srv.hub.caches.beginApply() {
		defer a.srv.hub.caches.endApply()
	}
	return a.Machine.Apply(entries)
}

// Recover loads a snapshot, and tells the batcher which batches of this node the snapshot contains.
func (a machineAdapter) Recover(r io.Reader, stop <-chan struct{}) error {
	if err := a.Machine.Recover(r, stop); err != nil {
		return err
	}
	a.srv.lookAround(true)
	a.srv.hub.hangUp()
	a.srv.hub.caches.Emptied()
	if b := a.srv.ready.Load(); b != nil {
		receipt := a.Receipt(a.srv.replica.ID())
		b.Recovered(receipt.Incarnation, receipt.Number)
	}
	return nil
}

// Prepare pins the current state for a snapshot.
func (a machineAdapter) Prepare() (replica.SnapshotSource, error) {
	return a.Machine.Prepare()
}

// localPool recycles the sm.Local values, of which each batch has one.
type localPool struct{ pool sync.Pool }

func (p *localPool) get() *sm.Local {
	if l, ok := p.pool.Get().(*sm.Local); ok {
		return l
	}
	return &sm.Local{}
}

func (p *localPool) put(l *sm.Local) {
	l.Reset()
	p.pool.Put(l)
}

func bySpec(entries map[string]*entry) map[*command.Spec]*entry {
	m := map[*command.Spec]*entry{}
	var add func(e *entry)
	add = func(e *entry) {
		m[e.Spec] = e
		if e.reading != nil {
			m[e.reading.Spec] = e
		}
		for _, sub := range e.sub {
			add(sub)
		}
	}
	for _, e := range entries {
		add(e)
	}
	return m
}

var errNotInteger = resp.Error("ERR value is not an integer or out of range")

func parseUint(b []byte) (uint64, bool) {
	n, err := strconv.ParseUint(string(b), 10, 63)
	return n, err == nil
}
