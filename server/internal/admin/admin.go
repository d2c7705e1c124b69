// Package admin answers the commands about a node and its group, such as INFO, CONFIG and RAFT.
//
// Package clients calls a handler on the loop of the session, so a handler must not block: it
// passes slow work to Session.RunOnPool.
//
// One goroutine writes each backup, until its pipe is read to the end or closed. Stop waits for it.
package admin

import (
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/fromredis"
	"github.com/redoubt-db/redoubt/fromredis/redisfiles"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/server/internal/sentinelport"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/sm"
)

type (
	sessionCommand = declare.Command[*clients.Session]
	commandHandler = func(s *clients.Session, args [][]byte) resp.Value
)

// Env is what the commands use of a node.
type Env struct {
	Conf         *conf.Set
	Log          *slog.Logger
	Clock        *members.LogClock
	Version      string
	RunID        string
	Pool         *pool.Pool
	Writer       *commit.Writer
	Shards       *shards.Cluster
	Clients      *clients.Service
	Users        *accounts.Users
	Importer     *fromredis.Importer
	Group        *members.Group
	Machine      *sm.Machine
	Replica      *replica.Replica
	SentinelPort *atomic.Pointer[sentinelport.Service]
	Stats        *diagnostics.Stats
	Disk         *diskspace.Disk

	State           *nodestate.State
	Stopping        *atomic.Bool
	DefragRunning   *atomic.Bool
	ShutdownAtNanos *atomic.Int64 // on the monotonic clock; valid while Stopping

	Revision           func() uint64
	ClientPort         func(node uint64, port int, secure bool) int // at which a client reaches a member
	Alarms             func() []health.Alarm
	ConfigWarnings     func() string
	ReviewConf         func(next *conf.View, changed []string) (culprit string, err error)
	WriteDump          func() error                         // writes dbfilename
	HasAOFFailed       func() bool                          // false without keep-redis-files
	RewriteAOF         func() error                         // does nothing without keep-redis-files
	ReleaseDumpsIfFull func()                               // likewise
	PinHistory         func(announce bool) (release func()) // from now on; announce waits until the other members know
	WriteBackupInfo    func(field func(name string, value any))
	ReleaseMemory      func(plan memory.ReleasePlan, stop <-chan struct{})
	Stopped            func() <-chan struct{} // closed when long work has to be aborted
	SetActiveExpire    func(on bool)
	SyncClock          func() error
	Shutdown           func(now bool, mode redisfiles.StopMode) // asks the process to exit; now skips shutdown-delay
}

// Node has the state of the commands. Env must be set before any method but Commands is called. It
// cannot be set earlier, because the components are built from the table of commands.
type Node struct {
	Env

	saves          saveTracker
	backups        runningBackups
	slotKeyCounter shards.SlotKeyCounter
	trafficRates   diagnostics.TrafficRates
	loadHistory    diagnostics.LoadHistory
	peakMemory     peakMemoryBytes
	process        processFacts
	lastRemovals   atomic.Pointer[keyspace.Counters]
	isRevoking     atomic.Bool // see RevokeConfiguredKeys
}

// Commands returns the declarations, by topic.
func (nd *Node) Commands() []declare.Command[*clients.Session] {
	return slices.Concat(configHandlers{nd}.commands(), nd.infoCommands(), memoryHandlers{nd}.commands(), debugHandlers{nd}.commands(),
		nd.persistenceCommands(), nd.replicationCommands(), nd.failoverCommands(), moduleCommands(), raftHandlers{nd}.commands(),
		backupHandlers{nd}.commands(), clusterHandlers{nd}.commands(), nd.miscCommands())
}

// Start is called when the log is replayed. INFO counts unsaved changes from then on.
func (nd *Node) Start() { nd.saves.init(nd.Revision()) }

// Stop aborts the backups that clients are fetching, and waits until none pins a state.
func (nd *Node) Stop() { nd.backups.stop() }
