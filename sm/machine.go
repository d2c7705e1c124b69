// Package sm is the replicated state machine: it applies the entries of the log to the keys, answers the
// node that proposed them, and hands its state from replica to replica.
//
// The state after an entry depends on the entries alone. There is no clock here, no chance and no goroutine,
// and building a reply changes nothing: replicas that build none do the same work on the keys.
package sm

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// Limits of applying.
const (
	// clockStepMax is how far one batch may move log time, in milliseconds. So a proposer whose clock is wrong does not expire all keys at once. Only
	// ClockCommand may move it further.
	clockStepMax = 15_000

	// lockRequestsMax is how many ops run before readers get a turn.
	lockRequestsMax = 32

	// lockBytesMax is how many bytes they may write, and make of replies, until then, since values may be long.
	lockBytesMax = 1 << 20

	// ridersBytesMax is how many bytes of replies a batch makes before the remaining reads that ride in it are put off. Otherwise a pipeline of a SET and
	// 64 GETs of 1 MB would keep all other clients waiting.
	ridersBytesMax = 4 << 20

	// pieceBytes is the length from which the reply to a transaction is kept in pieces.
	pieceBytes = 1 << 20

	// commitBytesMax bounds the entries that share a Pebble batch when many are applied at once.
	commitBytesMax = 4 << 20

	// argsKeepMax is the longest slice of arguments kept for the next request.
	argsKeepMax = 4 << 10
)

// Options of a Machine. Table has no default.
type Options struct {
	Table *command.Table
	Store mvcc.Options // the Machine sets Dir
	Uses  *keyspace.Uses

	Semantics uint64 // the newest version known; by default this program's

	// Fill adds the first keys to a state that Open makes. Raft's log has no entries for them, so new members need a snapshot. Nil: there are none.
	Fill func(store *mvcc.Store) error

	// The functions below are called by Apply, on the goroutine that applies, unless they say otherwise. They must not block. They may
	// be nil, but Cached only if no op has a Cache.

	// Local returns where the replies to a batch go that is about to be executed. If it returns nil, no replies are built: another node has proposed the
	// batch, or its clients do not wait any more.
	Local func(node, incarnation, number uint64) *Local
	// Applied is called for every batch of any member when it is committed to Pebble, and again if the log has it twice.
	Applied func(node, incarnation, number uint64)
	// AllApplied is called after the last call of Applied for a commit.
	AllApplied func()
	// Incarnated is called for every incarnation that the log issues.
	Incarnated func(node, nonce, incarnation uint64)
	// OnCommit is called with the changes of each request, with the store's lock held and before they reach Pebble. It must copy what it keeps. op is nil
	// if no client of this node waits for the request.
	OnCommit func(changes []mvcc.Change, op *LocalOp)
	// Cached is called with the keys that an op with a Cache reads, at its position in the log and with
	// the store's lock held. before has the changes that the op's own request made before the read.
	Cached func(op *LocalOp, before []mvcc.Change, keys [][]byte)
	// Rights returns the rights with which the reads of an op run; nil allows everything.
	Rights func(op *LocalOp) *acl.Rights
	// Drafted gets the number of changes of drafts, which OnCommit leaves out.
	Drafted func(changes int)
	// Held is told that a job of any node works on more keys, or still works, or has ended. It must copy what it keeps.
	Held func(job uint64, keys []mvcc.Seen, held bool)
	// HeldDatabase is called when a job of any node starts to use a whole database, or mvcc.AllDatabases. Held reports its end.
	HeldDatabase func(job uint64, db uint32)

	// Blocked is called for a command that has to wait, at its place in the log and with the store's lock held. So OnCommit is called later for
	// everything that is committed behind it.
	Blocked func(*LocalOp)
	// Listening reports whether this node may have subscribers for messages and notifications. Otherwise none are gathered, for example while the log is
	// replayed.
	Listening func() bool
	// Said gets the messages and notifications of committed requests, in order, before Applied is called for their batches. lost is how many were dropped
	// because there were too many. It may keep the messages.
	Said func(list []keyspace.Message, lost int)
	// Audience counts the subscribers on this node for PUBLISH, with the store's lock held.
	Audience func(channel []byte, sharded bool) int64
	// ScriptLog gets what scripts log, from level 0 for debug to 3 for a warning, if a client of this node waits for the script.
	ScriptLog func(level int, text string)
	// Members gets the addresses of the members at Open, after Recover and at each change.
	Members func([]Member)
	// Alarms gets the alarms that are raised at Open, after Recover and at each change.
	Alarms func([]Alarm)
	// Users gets all users at Open and after Recover, and later those that have changed. It is called with the store's lock held, before the client that
	// changed them has its reply.
	Users func(changed []keyspace.User, all bool)
	// Denied gets the commands that a script called and its user may not run, if a client of this node waits for the script.
	Denied func(op *LocalOp, denials []command.Denial)
	// ReplyMax returns how many bytes the reply to a command, or to a whole MULTI block, may take on this node; 0 is any number. Any goroutine may call
	// it. Nil: any number.
	ReplyMax func() int64
	// RepliesMax is how many bytes of replies a batch may have before further long replies to its writes become errors; 0 is any number.
	RepliesMax int64

	// Slots is called when Machine.Slots has changed, before Applied is called for the batch.
	Slots func(old, t *slot.Table)

	// Redirect returns the error reply for a slot that the table does not serve. Any goroutine may call it, with the store's lock held.
	Redirect func(t *slot.Table, n int) resp.Value

	// Relay gets the channels and messages, in turn, that clients of this node have published in a shard. It is called with the store's lock held.
	Relay func(list []string)

	// Panicked is called when a handler panicked, on any goroutine. The client gets an error, and the state is as if the command had not run.
	Panicked func(command string, reason any, stack []byte)
}

// Machine is the state machine of one replica.
//
// Calls of Open, Apply, Sync, Recover and Close must not overlap. Any goroutine may call the other methods at any time, unless they say otherwise.
type Machine struct {
	o Options

	// home is nil while there is no state. It changes only with mu held, so it stays open for a goroutine that holds mu for reading. Lock order: mu, then
	// the store's.
	mu   sync.RWMutex
	home atomic.Pointer[home]

	loading sync.Mutex  // held while a snapshot replaces the state; taken before mu
	leaving atomic.Bool // the state is about to be closed, so forks have to end

	dir     string
	logTime atomic.Int64
	members atomic.Pointer[[]Member]
	alarms  atomic.Pointer[[]Alarm]
	slots   atomic.Pointer[slot.Table]

	followed  atomic.Pointer[Followed]
	heard     atomic.Uint64
	copying   atomic.Bool // only a part of the data is here; it changes under the store's lock
	scripting *command.Scripting
	semantics atomic.Uint64
	warmBelow atomic.Int64
	counts    counts
	Lookups   Lookups // any goroutine's

	// Only the goroutine that applies uses the fields below.
	state  state
	index  uint64 // of the last entry executed
	batch  *mvcc.Batch
	failed error // why the Machine must not go on
	done   []batchID
	follow Followed
	moved  bool // follow has changed since the last commit
	x      execution

	forked bool // it runs one request on a fork, and has no state: see fork.go
}

type batchID struct{ node, incarnation, number uint64 }

// errClosed is returned by the methods of a Machine that is not open.
var errClosed = errors.New("sm: the machine is not open")

// New returns a Machine. Open comes next.
func New(o Options) *Machine {
	m := &Machine{o: o}
	m.x.m = m
	m.scripting = command.NewScripting(o.Table)
	m.scripting.Log = o.ScriptLog
	m.x.write.Scripting, m.x.write.Reads = m.scripting, &m.x.read.Budget
	return m
}

// RLock locks the state for reading, and reports whether there is one. There is none before Open, after Close and while a snapshot is loaded: then View
// must not be called. RUnlock must follow in any case.
func (m *Machine) RLock() bool {
	m.mu.RLock()
	h := m.home.Load()
	if h != nil {
		h.store.RLock()
	}
	return h != nil
}

// AwaitRLock is RLock for callers that need a state: it waits while a snapshot is loaded. It returns false if the Machine is not open, or could not load
// the snapshot.
func (m *Machine) AwaitRLock() bool {
	m.loading.Lock()
	defer m.loading.Unlock()
	return m.RLock()
}

// TryRLock is RLock without waiting for a batch that is being applied. RUnlock must follow only if it returns true.
func (m *Machine) TryRLock() bool {
	if !m.mu.TryRLock() {
		return false
	}
	h := m.home.Load()
	if h == nil || !h.store.TryRLock() {
		m.mu.RUnlock()
		return false
	}
	return true
}

// RUnlock releases what RLock has locked.
func (m *Machine) RUnlock() {
	if h := m.home.Load(); h != nil {
		h.store.RUnlock()
	}
	m.mu.RUnlock()
}

// View returns the current state of a database. The view and the values that it returns are valid until RUnlock. estimate is this node's estimate of log
// time in milliseconds, and mayLoad allows reads of the disk. It needs RLock.
func (m *Machine) View(db uint32, estimate int64, mayLoad bool) keyspace.View {
	return m.home.Load().space.View(db, m.logTime.Load(), estimate, mayLoad)
}

// At returns the state of a database at the end of a revision; see keyspace.Space.At. It needs RLock.
func (m *Machine) At(db uint32, rev uint64) (keyspace.View, error) {
	return m.home.Load().space.At(db, rev)
}

// Behind returns the state of a database at a place in the log, for a read that was put off. If compaction has passed the place, it returns a later
// state. The reader does not notice, since it has no reply yet, unless it has changed the same keys behind its read. It needs RLock.
func (m *Machine) Behind(db uint32, at Place) (keyspace.View, error) {
	return m.home.Load().space.Pinned(db, at.Rev, at.Now)
}

// Space returns the keys, or nil if there is no state. It may be closed at any time, except between RLock and RUnlock.
func (m *Machine) Space() *keyspace.Space {
	if h := m.home.Load(); h != nil {
		return h.space
	}
	return nil
}

// Beside runs work on the keys without the store's lock, so they may change meanwhile. The loading of a snapshot waits for it, so work must be short.
func (m *Machine) Beside(work func(*keyspace.Space) error) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	h := m.home.Load()
	if h == nil {
		return errClosed
	}
	return work(h.space)
}

// LogTime returns the log time of the last batch applied, in milliseconds since the Unix epoch.
func (m *Machine) LogTime() int64 { return m.logTime.Load() }

// Receipt tells which batches of a node are part of the state. After Recover these include the ones that came inside the snapshot. Only the goroutine
// that applies may call it.
func (m *Machine) Receipt(node uint64) Receipt { return m.state.receipts[node] }

// Stats are counts since the Machine was made.
type Stats struct {
	Entries    uint64 // applied, of any kind
	Bytes      uint64 // in them
	Batches    uint64 // executed
	Requests   uint64 // in those
	Duplicates uint64 // batches that had been applied before
	Refused    uint64 // batches that were early or void; see verdict
	Panics     uint64 // commands rolled back because their handler panicked
}

type counts struct{ entries, bytes, batches, requests, duplicates, refused, panics atomic.Uint64 }

// Stats returns the counts.
func (m *Machine) Stats() Stats {
	c := &m.counts
	return Stats{
		Entries: c.entries.Load(), Bytes: c.bytes.Load(), Batches: c.batches.Load(), Requests: c.requests.Load(),
		Duplicates: c.duplicates.Load(), Refused: c.refused.Load(), Panics: c.panics.Load(),
	}
}
