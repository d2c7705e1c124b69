package replica

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/buffers"
	"github.com/redoubt-db/redoubt/internal/dial"
	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/replica/internal/raftwire"
)

// Defaults and limits.
const (
	defaultTick        = 10 * time.Millisecond
	defaultHeartbeat   = 5
	defaultElection    = 50
	defaultReadTimeout = 10 * time.Second

	// defaultUnapplied is how many bytes of the log a follower accepts before it has applied them.
	defaultUnapplied = 32 << 20
)

// Errors of requests.
var (
	// ErrDropped means that the entry was definitely not applied, and never will be.
	ErrDropped = core.ErrDropped
	// ErrUnknown means that the entry may have been applied, may be applied later, or may never be.
	ErrUnknown = core.ErrUnknown
	// ErrNoQuorum means that a read found no leader in time.
	ErrNoQuorum = core.ErrNoQuorum
	// ErrAddress means that an address in Options cannot be listened on or connected to.
	ErrAddress = errors.New("replica: an address for the other members is not host:port, with the name or IP address of one host")
	// ErrClosed is the answer to every call of a closed replica.
	ErrClosed = core.ErrClosed
)

// Options of a replica. RaftDir, MachineDir, AdvertisedAddress and Machine have no defaults.
type Options struct {
	RaftDir           string       // Raft's own directory; made if absent
	MachineDir        string       // passed to Machine.Open; the replica does not touch it
	AdvertisedAddress string       // host:port at which other nodes reach this one's Raft transport
	ListenAddress     string       // host:port the transport listens on; AdvertisedAddress by default
	TLS               *TLS         // the certificates that members need besides the group's key; nil: none
	Dialer            *dial.Dialer // knows the last addresses of host names; a new one by default
	Machine           Machine
	Logger            *slog.Logger
	// JoinGroupID is the id of the group that a new node joins, whose members have to add it. 0
	// forms a group of one. A directory that is already in use keeps its group.
	JoinGroupID    uint64
	JoinsAsLocal   bool // such a node gets the ID of a local member
	ConnectionsMax int  // limit of concurrent inbound connections, from members or anyone else; 0 is the transport's default
	// AddressesByNode are where the transports of other members are reached, as far as
	// that is known before the machine is open; see SetAddress.
	AddressesByNode map[uint64]string
	// ExpectsMembers opens the Raft port even if this node is the only member so far; see Listen.
	ExpectsMembers bool
	// IsIsolated makes the replica begin as after Isolate.
	IsIsolated bool
	// IsOffline is for a tool. The replica opens no port, and needs no address.
	IsOffline bool

	// OnLeaderChange is called for every leader change, one at a time and in order. It must not
	// block.
	OnLeaderChange func(Leader)
	// OnMembershipChange is called for membership changes that this node has applied. It must not
	// block.
	OnMembershipChange func()
	// IsLoading and IsStopping describe the node, so that a leader prefers another successor.
	// They may be nil, and must neither block nor call the replica.
	IsLoading, IsStopping func() bool
	// OnLoss is called before this voter helps to elect a leader that may lack acknowledged
	// entries, after a power loss. It may be nil, and must not call the replica.
	OnLoss func(groupID, term uint64)
	// AdmitSnapshot returns an error if a member should get its snapshot later. It may be nil.
	AdmitSnapshot func(node uint64) error
	// OnNoSpaceForSnapshot is called when a snapshot's file has filled the disk. It may be nil.
	OnNoSpaceForSnapshot func()
	// BorrowSpace frees some disk space until giveBack is called. It may be nil.
	BorrowSpace func() (bytes int64, giveBack func())
	// TruncateLogAtDamage gives up the log from its first damaged record on. The node forgets
	// entries and votes, so it must never take part in its group again.
	TruncateLogAtDamage bool
	// AllowRemoved lets a tool open the directory of a former member, which may be the last copy.
	AllowRemoved bool

	// OnFatal is called with the reason just before the process panics because the log or the
	// machine failed. A program may log the reason and exit there, so that it is the last line that
	// the user reads.
	OnFatal func(reason string)

	// DeferSyncs lets this member acknowledge entries before it has synced them; see
	// StartDeferringSyncs.
	DeferSyncs bool
	// InMemory keeps entries only in memory: see in_memory.go. Machine must be Forgetful.
	InMemory bool
	// SnapshotLogBytesMax returns how much of such a log is retained for a member's snapshot.
	SnapshotLogBytesMax func() int64
	// ResumeAfterLoss reports whether this member agrees that the group continues after a majority
	// may have lost entries; see docs/design/log.md. By default it does not.
	ResumeAfterLoss func() bool
	// PageCacheID replaces aio.CacheID in tests.
	PageCacheID func(dir string) string
	// LeaseClock replaces the time since the machine started, in a simulation.
	LeaseClock func() time.Duration
	// SyncDelay is added to every sync of the log, to simulate a slow disk.
	SyncDelay time.Duration

	// FS holds Raft's directory; the operating system's files by default.
	FS disk.FS

	TickInterval   time.Duration // Raft's unit of time
	HeartbeatTicks uint64
	ElectionTicks  uint64
	ReadTimeout    time.Duration

	// The log is compacted when CompactAfterBytes of commands were applied since the last
	// compaction, or after CompactInterval if any were. RetainedLogBytesMax bounds what is retained
	// for members that lag.
	CompactAfterBytes   uint64
	CompactInterval     time.Duration
	RetainedLogBytesMax uint64

	UnappliedBytesMax uint64 // unapplied bytes above which a member drops entries

	// filterMessages lets tests see outgoing messages, and returns those that are not lost.
	filterMessages func([]raftmsg.Message) []raftmsg.Message
}

// TLS supplies the configurations with which members encrypt and authenticate their connections.
type TLS = raftwire.TLS

func (o *Options) setDefaults() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.ListenAddress == "" {
		o.ListenAddress = o.AdvertisedAddress
	}
	if o.FS == nil {
		o.FS = disk.OS{}
	}
	if o.ResumeAfterLoss == nil {
		o.ResumeAfterLoss = func() bool { return false }
	}
	orElse(&o.TickInterval, defaultTick)
	orElse(&o.HeartbeatTicks, defaultHeartbeat)
	orElse(&o.ElectionTicks, defaultElection)
	orElse(&o.ReadTimeout, defaultReadTimeout)
	orElse(&o.CompactAfterBytes, defaultCompactBytes)
	orElse(&o.CompactInterval, defaultCompactEvery)
	orElse(&o.RetainedLogBytesMax, defaultKeepBytes)
	orElse(&o.UnappliedBytesMax, defaultUnapplied)
}

func orElse[T comparable](value *T, fallback T) {
	var zero T
	if *value == zero {
		*value = fallback
	}
}

// Replica is this node's member of the Raft group. All its methods may be called
// by any goroutine.
type Replica struct {
	opts          Options
	env           environment
	log           *slog.Logger
	dir           *raftDir
	identity      storedIdentity // identityMu guards its state and its key
	identityMu    sync.Mutex
	key           atomic.Pointer[groupkey.Key] // that of identity, for goroutines that must not wait for the disk
	raftLog       *raftlog.Log
	snapshotLoads atomic.Int32
	snapshotFiles snapshotFiles
	transport     transport
	compactor     *logCompactor
	buffers       buffers.Pool // of entries

	// mu guards the core and the fields in this block; see lock and unlock.
	mu              sync.Mutex
	core            *core.Core
	status          core.Status // as last published
	timer           *time.Timer
	timerAt         time.Duration // when the timer fires
	announcements   announcements
	promise         promiseFile
	closed          bool
	prepareTransfer func() bool // see BeforeTransfer; may be nil

	// The core's state, for goroutines that must not wait for mu.
	leader                atomic.Pointer[Leader]
	members               atomic.Pointer[raftmsg.Membership]
	isSingleNode          atomic.Bool
	mayDeferUntil         atomic.Int64
	firstIndex, lastIndex atomic.Uint64
	raftAppliedIndex      atomic.Uint64 // including Raft's own entries

	unfittingSnapshotIndex atomic.Uint64 // see LacksSpaceForSnapshot

	isIsolated       atomic.Bool                 // changes under mu
	voters           atomic.Pointer[VoterRecord] // written by the goroutine that saves
	hasCurrentVoters bool                        // likewise: only a change or a snapshot needs another record

	// Written by the apply goroutine.
	machineIndex  uint64         // the last command that the machine has applied
	savedIndex    uint64         // see Forgetful.LoadKeyless; it does not change after Open
	appliedIndex  atomic.Uint64  // see Applied
	applyingIndex atomic.Uint64  // the last entry passed to the machine
	applyingEntry *raftmsg.Entry // the one that the machine is applying, or nil
	crashMarker   applyCrashMarker

	clientID             uint64        // of this process's entries
	lastKey              atomic.Uint64 // of the last proposal; it starts at random, so that no other process has it
	lastProposalRequests atomic.Int64  // requests in the last proposal
	leaderChanges        atomic.Uint64
	diskSaveTimes        saveTimeTracker
	ackTimes             ackTimeTracker

	saveWake, applyWake chan struct{}
	syncWake            chan struct{} // see syncPeriodically
	logReadWake         chan struct{}
	applyCalls          chan func() // see betweenApplies
	stop                chan struct{}
	workers             sync.WaitGroup
	stopOnce, closeOnce sync.Once
	closeErr            error

	markRemovedOnce  sync.Once
	removedFromGroup chan struct{} // closed when this node knows that it was removed
}

// ID returns this node's id, which never changes.
func (r *Replica) ID() uint64 { return r.identity.nodeID }

// Cluster returns the id of the cluster that this node belongs to.
func (r *Replica) Cluster() uint64 { return r.identity.groupID }

// Applied returns the index of the last entry passed to the machine, or contained in its snapshot.
// Raft's own entries (elections, membership) do not count.
func (r *Replica) Applied() uint64 { return r.appliedIndex.Load() }

// SetAddress tells the replica the address of a node's Raft transport. Addresses of members are
// data of the replicated machine. So it is called for all of them at start, and when one changes.
func (r *Replica) SetAddress(node uint64, address string) { r.transport.SetAddress(node, address) }

// Reconnect makes later messages to a node use a new connection. The transport needs seconds to
// notice a dead one, so call this for a node that was restarted or could not be reached.
// It also ends the pause after that node's failed snapshots.
func (r *Replica) Reconnect(node uint64) {
	r.transport.Reconnect(node)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.core.EndSnapshotPause(node)
}

// Address returns the address of a node's Raft transport, or "" if it is not known.
func (r *Replica) Address(node uint64) string { return r.transport.Address(node) }
