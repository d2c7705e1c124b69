package server

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/etcd"
	"github.com/redoubt-db/redoubt/fromredis"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/members/sentinel"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/server/internal/admin"
	"github.com/redoubt-db/redoubt/server/internal/cachedisk"
	"github.com/redoubt-db/redoubt/server/internal/console"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/server/internal/sentinelport"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/sm"
)

// Options are the settings of a node that is started.
type Options struct {
	Conf *conf.Set
	Log  *slog.Logger
	// Fatal is called if the node cannot continue, for example because the disk of the log is full
	// or broken. It should log the reason and exit the process. If it is nil, the reason is only
	// logged.
	Fatal func(reason string)
	// Restart is called when auto-repair or resume-after-data-loss needs a new process with the
	// same configuration. It should replace this one. If it is nil or returns, Fatal is called or
	// Open fails, and the next Open continues.
	Restart func(reason string)
	// Shutdown is called when a client asks the process to exit, possibly before Open returns. It
	// must not block.
	Shutdown func(by string)
	// Restarted says that this startup follows a call of Restart. It then changes none of the
	// group's directives and users, whatever Conf has.
	Restarted bool
	// ReloadCertificates makes the node read its TLS files again at each signal. It may be nil.
	ReloadCertificates <-chan os.Signal
	// Heavy is called at the beginning and at the end of work that keeps a CPU busy for a long
	// time. It must return quickly. It may be nil.
	Heavy func(begins bool)
	// Long is like Heavy, for a command that has been running for some milliseconds. It may block.
	// It may be nil.
	Long func(begins bool)
	// Version is the program's version, as INFO shows it.
	Version string
	// Semantics is the newest semantics version that this node knows. By default it is the
	// program's.
	Semantics uint64
	// Commands are the declarations of the commands on keys. The default is command.Families.
	Commands [][]command.Spec
	// Recognition is how long a node that forms a new group waits before it accepts writes. If
	// members of another group know its address, they contact it in this time, and it raises an
	// alarm: see members.Group.RaisePendingForeignAlarm.
	Recognition time.Duration
	// Wall is this machine's wall clock; time.Now by default.
	Wall func() time.Time
	// SyncDelay is added to every sync of the Raft log. Tests and benchmarks simulate a slow disk
	// with it.
	SyncDelay time.Duration
	// OwnFiles is the number of file descriptors reserved for everything but clients. Half of them
	// are for the store, a quarter for connections from other members, and a sixteenth for links
	// from other shards. 0 means no limit.
	OwnFiles int
	// ClientRoom returns how many of the given number of clients this process has file descriptors
	// for. Nil means all.
	ClientRoom func(clients int64) int64
	// SocketPerm is the mode of the unix socket if unixsocketperm is not set. 0 leaves the mode to
	// the umask.
	SocketPerm os.FileMode
	// Import is the path of a redis-server's data that a new node loads: an RDB file, an
	// append-only file, or the folder of an append-only file. By default the node looks for such
	// files in its own directory. It ignores them if it has data already, or joins other nodes.
	Import string
	// Host replaces parts of the machine in a simulation.
	Host Host
}

// Server is one running node.
type Server struct {
	conf             *conf.Set
	host             Host
	log              *slog.Logger
	clock            *members.LogClock
	version          string
	runID            string
	newestSemantics  uint64 // newest semantics version that this node knows
	memoryLimitBytes int64  // bytes of memory that this process may use; 0 if unknown

	softMemoryLimitBytes int64  // see memory.SoftLimit
	ownLogEnd            uint64 // the last index of its log when the client ports opened

	// The components, in the order in which Open creates them.
	workerPool       *pool.Pool
	writer           *commit.Writer
	shards           *shards.Cluster
	continuousBackup *continuousBackup
	clients          *clients.Service
	users            *accounts.Users
	importer         *fromredis.Importer
	dirLock          *os.File
	group            *members.Group
	monitoringServer *monitoringServer // nil without metrics-port
	machine          *sm.Machine
	replica          *replica.Replica
	admin            admin.Node
	maintenance      *maintenance
	etcd             atomic.Pointer[etcd.Service]         // nil without etcd-port
	sentinelPort     atomic.Pointer[sentinelport.Service] // nil without sentinel-port

	clientAddresses []string // at which clients are served
	sentinels       sentinel.Sentinels

	state        nodestate.State
	earlyPort    *earlyPort // nil unless it is open; belongs to startup
	readiness    *readiness
	certificates *certificateReloader
	console      *console.Console // without metrics-port it serves only the consoles of other shards

	stopping           atomic.Bool // Close was called
	skipsShutdownDelay atomic.Bool

	pausedSeconds atomic.Int64 // for how many rounds of housekeeping CLIENT PAUSE has been in force

	diskSpace     diskspace.Disk
	smallDisk     diskspace.SmallDisk
	cacheDisk     *cachedisk.Governor
	diskErrors    diskErrors
	compactingLog atomic.Bool // the Raft log is being compacted because the disk is full
	writeErrors   writeErrorThrottle
	exports       runningExports
	redisFiles    redisFiles

	stats                diagnostics.Stats
	outcomes             clientOutcomes
	recentLogLines       console.RecentLogLines
	configFiles          configFiles
	configWarnings       warningList
	databaseLabels       databaseLabels
	warnsOfProtectedKeys bool // see protectedKeysWarning

	memory      *memoryGovernor
	accessStats *accessStatsStore

	onShutdown     func(by string)           // Options.Shutdown
	onFatal        func(reason string)       // Options.Fatal
	onRestart      func(reason string)       // Options.Restart
	clientCapacity func(clients int64) int64 // Options.ClientRoom
	socketPerm     os.FileMode               // Options.SocketPerm
	closeOnce      sync.Once
	closing        sync.WaitGroup // the first call of Close
	damageOnce     sync.Once
}

// Open starts a node in this order: directory, state machine, Raft, client ports, replay of the
// log. When it returns, the node serves clients.
func Open(o Options) (_ *Server, err error) {
	if o.Fatal == nil {
		o.Fatal = func(reason string) { o.Log.Error(reason) }
	}
	srv := &Server{memoryLimitBytes: memory.Limit(), conf: o.Conf, log: o.Log, version: o.Version, clock: members.NewClock(o.Wall),
		newestSemantics: cmp.Or(o.Semantics, sm.NewestSemantics), onShutdown: o.Shutdown, onFatal: o.Fatal, clientCapacity: o.ClientRoom,
		writeErrors: writeErrorThrottle{log: o.Log}, onRestart: o.Restart, socketPerm: o.SocketPerm, host: o.Host}
	srv.captureLog()
	srv.redisFiles.srv = srv
	srv.softMemoryLimitBytes = memory.SoftLimit()
	srv.conf.SetAvailableMemory(srv.softMemoryLimitBytes)
	srv.console = console.New(consoleNode{srv}, srv.log)
	srv.readiness = srv.newReadiness()
	if srv.certificates, err = newCertificateReloader(srv.conf, srv.log, srv.tlsPeers); err != nil {
		return nil, err
	}
	srv.diskErrors.log = srv.log
	srv.certificates.requests = o.ReloadCertificates
	srv.diskSpace.Conf = srv.conf
	srv.diskSpace.Log = srv.log
	srv.diskSpace.OnFull = srv.onDiskFull
	srv.diskSpace.Release = srv.redisFiles.release
	srv.runID = fmt.Sprintf("%016x%016x%08x", rand.Uint64(), rand.Uint64(), rand.Uint32())
	if o.Commands == nil {
		o.Commands = command.Families()
	}
	srv.workerPool = pool.New(o.Heavy)
	srv.workerPool.OnLongWork = o.Long
	srv.writer = commit.New(commit.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, ReserveLogSpace: srv.diskSpace.Spend, MemoryLimitBytes: srv.memoryLimitBytes,
		StandstillClock: o.Host.StandstillClock,
	})
	srv.shards = srv.newShards()
	srv.continuousBackup = srv.newContinuousBackup()
	if srv.clients, err = srv.newClients(o); err != nil {
		return nil, err
	}
	srv.users = srv.clients.Users()
	srv.importer = srv.newImporter()
	srv.conf.Subscribe(srv.applyConf)
	dir := o.Conf.String("dir")
	srv.state.Set(nodestate.Starting, "loading")
	srv.group = srv.newGroup(dir)
	srv.configWarnings.waitReason = srv.group.Lifecycle.WaitReason
	go srv.certificates.run(srv.group.Context())
	defer func() {
		if err != nil {
			srv.group.Stop()
			err = withImportAdvice(srv.conf, err)
		}
	}()
	if err := srv.openDir(dir); err != nil {
		return nil, srv.repairIfDamaged(dir, err)
	}
	started := make(chan struct{})
	defer close(started)
	go srv.reportStartup(started)
	if srv.monitoringServer, err = startProbes(srv); err != nil {
		srv.dirLock.Close()
		return nil, err
	}
	if err := srv.openMember(dir, o); err != nil {
		srv.closeEarlyPort()
		srv.monitoringServer.stop()
		srv.dirLock.Close()
		return nil, srv.repairIfDamaged(dir, err)
	}
	srv.admin.Env = srv.adminEnv()
	srv.reportIndexMemory() // applying the log creates garbage
	srv.group.Start(srv.replica, srv.machine)
	srv.cacheDisk.Start(srv.group.Context()) // a member may need space to catch up
	if err := errors.Join(srv.monitoringServer.registerMetrics(srv), srv.beginServing(o.Recognition)); err != nil {
		srv.Close()
		return nil, err
	}
	return srv, nil
}

// Addresses returns the addresses at which clients are served.
func (srv *Server) Addresses() []string { return srv.clientAddresses }

// openMember finds out which group this node belongs to, and opens its state and its log.
func (srv *Server) openMember(dir string, o Options) error {
	if err := srv.group.Find(o.Restarted); errors.Is(err, replica.ErrDamaged) {
		return withOpenAdvice(dir, err)
	} else if err != nil {
		return err
	}
	defer srv.openEarlyPortIfSlow()()
	if warning := srv.memoryWarning(); warning != "" { // before the data are loaded, which the process may not survive
		srv.configWarnings.update(srv.log, []string{warning}, nil)
	}
	if len(srv.group.JoinPlan.MemberClientAddresses) > 0 {
		srv.users.AdoptPassword()
	}
	expectEditOfUsers(srv)
	if err := srv.importer.Find(dir, o.Import, !srv.group.JoinPlan.IsFirstStartup || srv.group.JoinPlan.GroupID != 0); err != nil {
		return err
	}
	srv.state.Set(nodestate.OpeningStore, "loading")
	defer srv.state.Set(nodestate.OpeningStore, "")
	if err := srv.openReplica(dir, o); err != nil {
		return withOpenAdvice(dir, err)
	}
	return nil
}

// beginServing opens the client ports first, because other members may have to query this node
// before any of them can proceed. Then it waits until the log is replayed and the first entry of
// this process is applied. Last, it starts the work that needs both.
func (srv *Server) beginServing(recognition time.Duration) error {
	srv.diskSpace.Check() // the first periodic check comes a second later, and clients may write before that
	if err := srv.openClientPorts(); err != nil {
		return err
	}
	go srv.exitWhenRemoved()
	srv.group.Lifecycle.Watch(lifecycleSteps{srv}.restart, srv.onFatal)
	portOpenedAt, recognized := time.Now(), time.After(recognition)
	select {
	case <-srv.writer.Batcher.Ready():
	case <-srv.group.Context().Done():
		return srv.group.Context().Err()
	}
	srv.clients.Early.Retry()
	srv.group.AwaitOlderMembers()
	if srv.group.FormedNewGroup() {
		<-recognized
		srv.group.RaisePendingForeignAlarm()
	}
	srv.clock.Observe(srv.machine.LogTime())
	srv.admin.Start()
	if err := srv.group.RecordEvictionBeforeEdits(); err != nil {
		return err
	}
	if err := srv.group.Settings.Load(srv.users.HasHadPeers()); err != nil {
		return err
	}
	if err := srv.group.StartClock(); err != nil {
		return err
	}
	if err := applyReplicaOf(srv); err != nil {
		return err
	}
	srv.abortOrphanedJobs()
	srv.writer.AccessTracking.Begin(srv.clock.Estimate())
	srv.accessStats.load()
	srv.maintenance = startMaintenance(srv)
	srv.maintenance.done.Go(func() { srv.accessStats.keepSaved(srv.maintenance.stopping) })
	srv.group.CompareContent()
	srv.group.WatchForCorruption(srv.exitDamaged)
	srv.group.AwaitTime()
	srv.group.RaiseSemanticsIfSingleNode()
	srv.group.AnnounceAndWait()
	if err := srv.group.Lifecycle.FinishResume(lifecycleSteps{srv}.dropKeys); err != nil {
		return err
	}
	srv.group.DropKeysAfterPowerLoss(lifecycleSteps{srv}.dropKeys)
	if err := srv.users.Start(usersStartup(srv.group)); err != nil {
		return err
	}
	srv.group.Settings.RecordStartup()
	if err := srv.importer.Import(srv.replica.Base); err != nil {
		return err
	}
	srv.group.WatchForSplit(portOpenedAt, recognition)
	srv.startContinuousBackup()
	srv.shards.CheckMembership()
	srv.shards.Start()
	shards.RejoinResumed(srv.shards, srv.group.Lifecycle.ShardPredecessors())
	if err := srv.openEtcd(); err != nil {
		return err
	}
	if err := srv.openSentinelPort(); err != nil {
		return err
	}
	srv.redisFiles.start()
	srv.reviewSettings()
	warnIfUnprotected(srv.log, srv.conf.View(), srv.users.Default())
	srv.state.Set(nodestate.Starting, "")
	srv.group.RequestRound()
	srv.replica.ReadIndex(func(error) {}) // a single node needs one confirmed read before it can read without Raft: see IsSingleNode
	return nil
}

// logReplayed reports whether the log is replayed and the first entry of this process is applied.
func (srv *Server) logReplayed() bool {
	select {
	case <-srv.writer.Batcher.Ready():
		return true
	default:
		return false
	}
}

func (srv *Server) mono() int64 { return srv.clock.Mono() }
