package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/dragonboat/v4/statemachine"
	"github.com/lni/vfs"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftwire"
)

// Values that are fixed in every data directory at its first start.
const (
	shardID     = 1 // the one Raft group
	execShards  = 4 // step workers of dragonboat; ours is the only group, so one works
	logDBShards = 4 // our log has no such shards, but dragonboat's flag file records the number
)

// Defaults and limits.
const (
	sessionCount = 16 // one no-op session takes one mutex of dragonboat's 16

	defaultTick        = 10 * time.Millisecond
	defaultHeartbeat   = 5
	defaultElection    = 50
	defaultReadTimeout = 10 * time.Second

	// defaultUnapplied is how many bytes of the log a member accepts before it has applied them.
	// dragonboat refuses entries at twice that, to protect its memory. Batches in flight and the
	// limits of a request keep it from getting there.
	defaultUnapplied = 512 << 20

	peerQueueMax   = 64 << 20
	restartKeepMax = 10_000 // entries that dragonboat keeps when it compacts the log at a restart

	transferWait = 300 * time.Millisecond
	pollInterval = 10 * time.Millisecond // how often our own timeouts are checked, for waits that dragonboat should end
)

// Errors of requests.
var (
	// ErrDropped means that the entry was definitely not applied, and never will be.
	ErrDropped = errors.New("replica: proposal dropped")
	// ErrUnknown means that the entry may have been applied, may be applied later, or may never be.
	ErrUnknown = errors.New("replica: outcome of the proposal is unknown")
	// ErrNoQuorum means that a read found no leader in time.
	ErrNoQuorum = errors.New("replica: no quorum answered in time")
	// ErrAddress means that an address in Options cannot be listened on or connected to.
	ErrAddress = errors.New("replica: an address for the other members is not host:port, with the name or IP address of one host")
	// ErrClosed is the answer to every call of a closed replica.
	ErrClosed = errors.New("replica: closed")
)

// Leader is this node's knowledge of the group's leader.
type Leader struct {
	ID     uint64 // node id; 0 when not Known
	Term   uint64
	Known  bool
	IsSelf bool
}

// Options of a replica. RaftDir, MachineDir, AdvertisedAddress and Machine have no defaults.
type Options struct {
	RaftDir           string    // Raft's own directory; made if absent
	MachineDir        string    // passed to Machine.Open; the replica does not touch it
	AdvertisedAddress string    // host:port at which other nodes reach this one's Raft transport
	ListenAddress     string    // host:port the transport listens on; AdvertisedAddress by default
	TLS               *TLSFiles // nil: every client of the transport is trusted
	Machine           Machine
	Logger            *slog.Logger
	// JoinGroupID is the id of the group that a new node joins, whose members have to add it. 0
	// forms a group of one. A directory that is already in use keeps its group.
	JoinGroupID    uint64
	ConnectionsMax int // limit of concurrent inbound connections, from members or anyone else; 0 is the transport's default
	// AddressesByNode are where the transports of other members are reached, as far as
	// that is known before the machine is open; see SetAddress.
	AddressesByNode map[uint64]string

	// OnLeaderChange is called for every leader change, one at a time and in order. It must not
	// block.
	OnLeaderChange func(Leader)
	// OnMembershipChange is called for membership changes that this node has applied. It must not
	// block.
	OnMembershipChange func()
	// OnFatal is called with the reason just before the process panics because the log or the
	// machine failed. A program may log the reason and exit there, so that it is the last line that
	// the user reads.
	OnFatal func(reason string)

	// DeferSyncs lets this member acknowledge entries before it has synced them; see
	// StartDeferringSyncs.
	DeferSyncs bool
	// ResumeAfterLoss reports whether this member agrees that the group continues after a majority
	// may have lost entries; see lostEntriesGuard. By default it does not.
	ResumeAfterLoss func() bool
	// PageCacheID replaces aio.CacheID in tests.
	PageCacheID func(dir string) string
	// SyncDelay is added to every sync of the log, to simulate a slow disk.
	SyncDelay time.Duration

	// FS holds Raft's directory; the operating system's files by default. dragonboat refuses file
	// systems other than lni/vfs' own.
	FS vfs.FS
	// HostName replaces os.Hostname in tests.
	HostName func() (string, error)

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

	UnappliedBytesMax uint64 // unapplied bytes above which a member drops entries; see backlog

	// useStockTransport makes the member use dragonboat's own transport, as other members of a
	// group may: see replica/internal/raftwire.
	useStockTransport bool
	// useStockReadIndex makes the member's own reads use only dragonboat's ReadIndex.
	useStockReadIndex bool
}

// TLSFiles names the PEM files of a transport on which both sides of a connection show a
// certificate. The node's certificate must name the host of its address, and the authority that
// signed all certificates must be in CAFile.
type TLSFiles struct {
	CAFile, CertFile, KeyFile string
	AllowedNames              []string // a member's certificate must have one of these names; without any, all are accepted
}

func (o *Options) setDefaults() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.ListenAddress == "" {
		o.ListenAddress = o.AdvertisedAddress
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.ResumeAfterLoss == nil {
		o.ResumeAfterLoss = func() bool { return false }
	}
	if o.HostName == nil {
		o.HostName = os.Hostname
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
	log           *slog.Logger
	dir           *raftDir
	identity      storedIdentity
	peerAddresses *addressRegistry
	wireTransport *raftwire.Transport

	nodeHost         *dragonboat.NodeHost
	nodeUser         dragonboat.INodeUser
	membership       atomic.Pointer[versionedMembership] // cached result of Membership
	proposalSessions [sessionCount]*client.Session
	sessionCounter   atomic.Uint64
	durableSession   *client.Session // for entries that every member syncs before it acknowledges them
	started          atomic.Bool     // nodeHost and nodeUser are set

	appliedIndex atomic.Uint64

	applyingIndex atomic.Uint64 // the last entry passed to the machine
	leader        atomic.Pointer[Leader]
	leaderChanges atomic.Uint64 // changes of the leader
	crashMarker   applyCrashMarker
	lastLeaderID  uint64 // used only by the listener's goroutine
	leaderHooks   struct {
		mu     sync.Mutex
		list   []func(Leader)
		change chan struct{} // closed and replaced at every change
	}

	// raftCallGate is held shared around calls into dragonboat, which could otherwise find it half
	// closed. closed says whether such calls are still allowed.
	raftCallGate struct {
		sync.RWMutex
		closed bool
	}
	singleNode           singleNodeDetector
	commitDelayer        *commitNoticeDelayer
	saveBarrier          saveBeforeSendBarrier
	ticker               raftTicker
	readTracker          readTracker
	backlog              applyBacklogLimiter
	sendMessage          func(raftpb.Message) // set by hookSend
	diskSaveTimes        saveTimeTracker
	ackTimes             ackTimeTracker
	raftLog              *raftlog.Log // the log that dragonboat uses
	lastProposalRequests atomic.Int64 // requests in the last proposal
	pendingProposals     *queue[proposal]
	pendingReads         *queue[pendingRead]
	compactor            *logCompactor
	stop                 chan struct{}
	workers              sync.WaitGroup
	closeOnce            sync.Once
	closeErr             error

	syncPolicy           deferredSyncPolicy
	lostEntriesGuard     lostEntriesGuard
	recoveryTransfers    chan recoveryTransfer
	failedTransferTerm   atomic.Uint64 // the last term in which such a transfer failed
	stoppedWarnedAtNanos atomic.Int64  // time of the last warning of warnIfStopped, in Unix nanoseconds

	timeoutNowMessages chan raftpb.Message // TimeoutNow messages from the leader; see retryTimeoutNow
	markRemovedOnce    sync.Once
	removedFromGroup   chan struct{} // closed when this node knows that it was removed
}

// Open starts this node's replica. In an empty directory it forms a group of one; otherwise it
// resumes from the last state. It returns when the machine is open and the log is being replayed.
// AwaitLeader and ReadIndex wait for more.
func Open(opts Options) (*Replica, error) {
	opts.setDefaults()
	for _, address := range []string{opts.AdvertisedAddress, opts.ListenAddress} {
		if address != "" && !raftwire.ValidAddress(address) {
			return nil, fmt.Errorf("%w: %q", ErrAddress, address)
		}
	}
	routeLogs(opts.Logger, opts.OnFatal)
	dir, err := openRaftDir(opts.FS, opts.RaftDir)
	if err != nil {
		return nil, err
	}
	r := &Replica{
		opts: opts, log: opts.Logger, dir: dir, peerAddresses: newRegistry(),
		pendingProposals: newQueue[proposal](), pendingReads: newQueue[pendingRead](), stop: make(chan struct{}),
		removedFromGroup: make(chan struct{}), timeoutNowMessages: make(chan raftpb.Message, 1),
	}
	r.wireTransport = raftwire.New(r.log)
	r.wireTransport.Limit(r.opts.ConnectionsMax)
	if r.opts.TLS != nil {
		r.wireTransport.Allow(r.opts.TLS.AllowedNames)
	}
	r.commitDelayer = newCommitDelayer(nil)
	r.ticker.wakeup = make(chan struct{}, 1)
	r.backlog.bytesMax, r.backlog.heartbeatGapMin = opts.UnappliedBytesMax, opts.TickInterval*time.Duration(opts.HeartbeatTicks)/2
	r.backlog.isApplying = func() bool { return r.applyingIndex.Load() > r.appliedIndex.Load() }
	r.leader.Store(&Leader{})
	r.leaderHooks.change = make(chan struct{})
	if err := r.open(); err != nil {
		return nil, errors.Join(err, dir.close())
	}
	return r, nil
}

func (r *Replica) open() error {
	id, err := r.dir.load(r.opts.JoinGroupID)
	if err != nil {
		return err
	}
	host, err := r.opts.HostName()
	if err != nil {
		return fmt.Errorf("replica: host name: %w", err)
	}
	if err := r.dir.adopt(host); err != nil {
		return err
	}
	r.identity = id
	r.syncPolicy = deferredSyncPolicy{selfID: id.nodeID, now: time.Now, lastResponseByVoter: map[uint64]time.Time{},
		silenceMax: missedHeartbeatsMax * r.opts.TickInterval * time.Duration(r.opts.HeartbeatTicks)}
	r.recoveryTransfers = make(chan recoveryTransfer, 1)
	if err := r.openReadTracker(); err != nil {
		return err
	}
	for node, address := range r.opts.AddressesByNode {
		r.peerAddresses.set(node, address)
	}
	r.peerAddresses.set(id.nodeID, r.opts.AdvertisedAddress)
	opened, err := r.opts.Machine.Open(r.opts.MachineDir)
	if err != nil {
		return fmt.Errorf("replica: open the machine: %w", err)
	}
	r.crashMarker.open(&r.opts)
	if err := r.start(opened); err != nil {
		return errors.Join(err, r.crashMarker.close(), r.opts.Machine.Close())
	}
	return nil
}

// start starts dragonboat when the machine is open.
func (r *Replica) start(opened uint64) error {
	fresh := r.identity.state != r.identity.state.completed()
	if opened > 0 && fresh {
		return fmt.Errorf("%w: %s holds state up to index %d, but the Raft log in %s is new; restore both from the same backup",
			ErrDamaged, r.opts.MachineDir, opened, r.opts.RaftDir)
	}
	r.appliedIndex.Store(opened)
	r.compactor = newCompactor(r)
	nodeHost, err := dragonboat.NewNodeHost(r.nodeHostConfig())
	if err != nil {
		return fmt.Errorf("replica: %w", err)
	}
	r.nodeHost = nodeHost
	var members map[uint64]dragonboat.Target
	if !r.joined() {
		members = map[uint64]dragonboat.Target{r.identity.nodeID: targetOf(r.identity.nodeID)}
	}
	if !fresh && !nodeHost.HasNodeInfo(shardID, r.identity.nodeID) {
		err = fmt.Errorf("%w: the Raft log in %s is gone; restore the data directory from a copy", ErrDamaged, r.opts.RaftDir)
	} else {
		err = nodeHost.StartOnDiskReplica(members, r.joined(), r.machine(opened), r.config())
	}
	if err == nil {
		r.nodeUser, err = nodeHost.GetNodeUser(shardID)
	}
	if err == nil && r.ticker.tick == nil {
		err = errNodeChanged
	}
	if err == nil {
		r.backlog.attach(r.nodeUser)
	}
	if err == nil && fresh {
		r.identity.state = r.identity.state.completed()
		err = r.dir.save(r.identity)
	}
	if err != nil {
		nodeHost.Close()
		return fmt.Errorf("replica: %w", err)
	}
	for i := range r.proposalSessions {
		r.proposalSessions[i] = nodeHost.GetNoOPSession(shardID)
	}
	r.durableSession = nodeHost.GetNoOPSession(shardID)
	r.durableSession.ClientID = raftlog.DurableClient
	r.started.Store(true)
	r.startReadTracker()
	r.workers.Go(r.runTicks)
	r.workers.Go(r.awaitProposals)
	r.workers.Go(r.awaitReads)
	r.workers.Go(r.compactor.run)
	r.workers.Go(r.electSoleVoter)
	r.workers.Go(r.retryTimeoutNow)
	return nil
}

// joined reports that the node was added to a group that others had formed.
func (r *Replica) joined() bool { return r.identity.state.completed() == joined }

func (r *Replica) machine(opened uint64) statemachine.CreateOnDiskStateMachineFunc {
	return func(uint64, uint64) statemachine.IOnDiskStateMachine {
		return &machineAdapter{machine: r.opts.Machine, indexAtOpen: opened, appliedIndex: &r.appliedIndex, applyingIndex: &r.applyingIndex,
			onBatch: r.onApplied, onOpen: r.hookSend,
			installingSnapshot: &r.backlog.installingSnapshot, crashMarker: &r.crashMarker}
	}
}

func (r *Replica) onApplied(last uint64, bytes int) {
	r.readTracker.Applied()
	r.compactor.appliedBatch(last, bytes)
}

func (r *Replica) nodeHostConfig() config.NodeHostConfig {
	logDB := config.GetTinyMemLogDBConfig()
	logDB.Shards = logDBShards
	var secure TLSFiles
	if r.opts.TLS != nil {
		secure = *r.opts.TLS
	}
	return config.NodeHostConfig{
		MutualTLS: r.opts.TLS != nil, CAFile: secure.CAFile, CertFile: secure.CertFile, KeyFile: secure.KeyFile,
		DeploymentID:        r.identity.groupID,
		NodeHostDir:         r.opts.RaftDir,
		NodeHostID:          targetOf(r.identity.nodeID),
		RTTMillisecond:      uint64(stockTick.Milliseconds()),
		RaftAddress:         r.opts.AdvertisedAddress,
		ListenAddress:       r.opts.ListenAddress,
		RaftEventListener:   raftEventListener{r},
		SystemEventListener: systemListener{r},
		MaxSendQueueSize:    peerQueueMax,
		MaxReceiveQueueSize: peerQueueMax,
		Expert: config.ExpertConfig{
			FS:           r.opts.FS,
			LogDB:        logDB,
			LogDBFactory: r.logFactory(),
			Engine: config.EngineConfig{
				ExecShards: execShards, CommitShards: 4, ApplyShards: 4, SnapshotShards: 8, CloseShards: 4,
			},
			NodeRegistryFactory: r.peerAddresses,
			TransportFactory:    r.transport(),
		},
	}
}

// transport returns nil for dragonboat's own.
func (r *Replica) transport() config.TransportFactory {
	if r.opts.useStockTransport {
		return nil
	}
	return inspectingTransport{r.wireTransport, r.timeoutNowMessages, r.commitDelayer.markActive, r.onProgress, r.filter}
}

// filter returns those of the received messages that Raft is to see. The tracker has to be last,
// since it must see exactly the acknowledgements that reach Raft.
func (r *Replica) filter(messages []raftpb.Message) []raftpb.Message {
	return r.readTracker.Received(r.backlog.filter(r.filterForRecovery(messages)))
}

// config always describes a node that joined as one that does not vote. It was added as that, and
// the log or the snapshot makes it a voter again. Otherwise dragonboat panics at the log entry that
// added it as a learner.
func (r *Replica) config() config.Config {
	return config.Config{
		IsNonVoting: r.joined(),
		ShardID:     shardID, ReplicaID: r.identity.nodeID,
		CheckQuorum: true, PreVote: true, OrderedConfigChange: true, WaitReady: true,
		HeartbeatRTT: r.opts.HeartbeatTicks, ElectionRTT: r.opts.ElectionTicks,
		SnapshotEntries: 0, CompactionOverhead: restartKeepMax, MaxInMemLogSize: 2 * r.opts.UnappliedBytesMax,
		EntryCompressionType: config.NoCompression, SnapshotCompressionType: config.NoCompression,
	}
}

// Close passes the leadership to another member if there is one, stops the replica, and closes the
// machine, which flushes it. Pending calls are answered with ErrUnknown or ErrClosed before Close
// returns.
func (r *Replica) Close() error {
	r.closeOnce.Do(func() {
		r.singleNode.beforeSend(r.awaitSync) // from now on no read is answered without Raft
		r.SetLeases(false)
		r.giveUpLeadership()
		r.readTracker.Close()
		close(r.stop)
		r.commitDelayer.stopTimer()
		r.workers.Wait()
		r.raftCallGate.Lock()
		r.raftCallGate.closed = true
		r.raftCallGate.Unlock()
		r.nodeHost.Close()
		r.closeErr = errors.Join(r.opts.Machine.Close(), r.crashMarker.close(), r.dir.close())
	})
	return r.closeErr
}

// giveUpLeadership saves the other members an election timeout. It asks one after the other until
// one takes over.
func (r *Replica) giveUpLeadership() {
	m := r.Membership()
	for _, node := range m.Voters {
		if node == r.identity.nodeID || !r.Leader().IsSelf {
			continue
		}
		if r.nodeHost.RequestLeaderTransfer(shardID, node) != nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), transferWait)
		_ = r.awaitLeader(ctx, func(l Leader) bool { return l.Known && !l.IsSelf })
		cancel()
	}
}

// ID returns this node's id, which never changes.
func (r *Replica) ID() uint64 { return r.identity.nodeID }

// Cluster returns the id of the cluster that this node belongs to.
func (r *Replica) Cluster() uint64 { return r.identity.groupID }

// Applied returns the index of the last entry passed to the machine, or contained in its snapshot.
// Raft's own entries (elections, membership) do not count.
func (r *Replica) Applied() uint64 { return r.appliedIndex.Load() }

// advanceApplied records the last entry of an installed snapshot. Later ones may have been applied
// by now.
func (r *Replica) advanceApplied(index uint64) {
	for old := r.appliedIndex.Load(); old < index && !r.appliedIndex.CompareAndSwap(old, index); old = r.appliedIndex.Load() {
	}
}

// Leader returns this node's knowledge of the leader, which may be out of date.
func (r *Replica) Leader() Leader { return *r.leader.Load() }

// AwaitLeader returns when this node knows of a leader, or with ctx's error.
func (r *Replica) AwaitLeader(ctx context.Context) error {
	return r.awaitLeader(ctx, func(l Leader) bool { return l.Known })
}

func (r *Replica) awaitLeader(ctx context.Context, fits func(Leader) bool) error {
	for {
		r.leaderHooks.mu.Lock()
		change := r.leaderHooks.change
		r.leaderHooks.mu.Unlock()
		if fits(r.Leader()) {
			return nil
		}
		select {
		case <-change:
		case <-r.stop:
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// SetAddress tells the replica the address of a node's Raft transport. Addresses of members are
// data of the replicated machine. So it is called for all of them at start, and when one changes.
func (r *Replica) SetAddress(node uint64, address string) {
	if before, _ := r.peerAddresses.address(node); before != address {
		r.peerAddresses.set(node, address)
		r.wireTransport.Reconnect(node)
	}
}

// Reconnect makes later messages to a node use a new connection. dragonboat notices a dead
// connection only by losing a message on it, and then waits for up to a second. Between two
// followers that message is the vote that an election needs. So call this for a node that was
// restarted or could not be reached.
func (r *Replica) Reconnect(node uint64) {
	r.peerAddresses.reconnect(node)
	r.wireTransport.Reconnect(node)
}

// Address returns the address of a node's Raft transport, or "" if it is not known.
func (r *Replica) Address(node uint64) string {
	address, _ := r.peerAddresses.address(node)
	return address
}

// onLeader adds a function that is called at every change of leader.
func (r *Replica) onLeader(hook func(Leader)) {
	r.leaderHooks.mu.Lock()
	defer r.leaderHooks.mu.Unlock()
	r.leaderHooks.list = append(r.leaderHooks.list, hook)
}

// raftEventListener receives dragonboat's events on one goroutine.
type raftEventListener struct{ replica *Replica }

var _ raftio.IRaftEventListener = raftEventListener{}

func (l raftEventListener) LeaderUpdated(info raftio.LeaderInfo) {
	r := l.replica
	known := info.LeaderID != raftio.NoLeader
	leader := Leader{ID: info.LeaderID, Term: info.Term, Known: known, IsSelf: known && info.LeaderID == r.identity.nodeID}
	if known {
		r.log.Info("The group has a leader", "node", fmt.Sprintf("%016x", leader.ID), "term", leader.Term, "this", leader.IsSelf)
	} else {
		r.log.Info("The group has no leader", "term", leader.Term)
	}
	if known && leader.ID != r.lastLeaderID {
		r.lastLeaderID = leader.ID
		r.leaderChanges.Add(1)
	}
	r.leader.Store(&leader)
	r.ticker.wake()
	r.leaderHooks.mu.Lock()
	hooks := r.leaderHooks.list
	close(r.leaderHooks.change)
	r.leaderHooks.change = make(chan struct{})
	r.leaderHooks.mu.Unlock()
	for _, hook := range hooks {
		hook(leader)
	}
	if r.opts.OnLeaderChange != nil {
		r.opts.OnLeaderChange(leader)
	}
}
