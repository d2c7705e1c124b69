// Package large runs requests in the background that would keep all other clients waiting if they
// ran in apply. docs/design/large.md has the reasons.
//
//	trial    SUNIONSTORE d a b     apply undoes it after large-request-changes changes, on all members alike
//	hold     d a b                 nodes delay the writes of their clients to these keys (holds.go)
//	                               this node runs the command on a fork, without the store's lock (sm.Machine.Fork)
//	part     3,000 members         for a draft, which nobody sees. Writes of others go between the parts
//	part     ...
//	result                         if d, a and b are unchanged, the draft becomes d, at one revision
//
// A request that depends on a whole database locks that instead of holding keys. A request that
// cannot run on a fork goes to the log as it is. Only time and memory refuse one (monitor.go).
//
// # Goroutines
//
// Runner.Start starts two for each job: one does the work, and one tells the members each second that the job is alive. Both end with the job,
// or when Options.Life ends.
package large

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	// A node runs a job at a time for each memoryOfJob bytes that it has. A job has its result in memory, and the values of its script.
	memoryOfJob = 512 << 20
	jobsMax     = 4
)

// Options are what a Runner needs of its node.
type Options struct {
	Life     context.Context
	Conf     *conf.Set
	Memory   int64 // bytes that the node may use; 0 if that is not known
	Machine  *sm.Machine
	Writer   *commit.Writer
	Holds    *Holds
	Estimate func() int64      // of log time
	Heavy    func(work func()) // starts work that needs a processor for long
}

// Client is the sender of a large request. Its methods run on a goroutine of the job.
type Client interface {
	// Propose takes a request to the log in the client's name, and waits for the outcome. It returns false if the request was undone. Otherwise
	// the client has its reply. large is for its op, and trial says that the request may be undone.
	Propose(request []byte, large *sm.Large, trial bool) bool
	// Refuse answers a request that had no effect.
	Refuse(reply []byte)
}

// Runner runs the large requests of one node. Any goroutine may use it.
type Runner struct {
	Beside  atomic.Int64 // jobs that ended on a fork
	InApply atomic.Int64 // jobs that went to the log as they were

	o         Options
	slots     chan struct{}
	exclusive sync.RWMutex // shared by the jobs that run; a job that needs all memory has it alone. Taken after a slot
	forkBytes atomic.Int64 // memory of all forks
	started   atomic.Int64 // jobs that have got a slot so far
}

// New returns a Runner.
func New(o Options) *Runner {
	jobs := int64(jobsMax)
	if o.Memory > 0 {
		jobs = min(max(o.Memory/memoryOfJob, 1), jobsMax)
	}
	return &Runner{o: o, slots: make(chan struct{}, jobs)}
}

// job is a request at work.
type job struct {
	*Runner
	sm.Job
	client Client
	trip   time.Duration // the shortest time that one of its entries took
	ran    time.Duration // on forks so far
	bytes  int64         // its part of Runner.forkBytes

	// How the next attempt runs. Each that fails widens these.
	keys      []mvcc.Seen // to hold
	locks     bool        // it locks db
	db        uint32      // or mvcc.AllDatabases
	copyAll   bool
	alone     bool
	conflicts int
}

// Start begins a job and returns at once. The client gets one reply, unless the node ends first.
func (r *Runner) Start(request sm.Job, c Client) {
	j := &job{Runner: r, Job: request, client: c, trip: time.Hour}
	go j.run()
}

func (j *job) run() {
	err := j.plan()
	if err == nil {
		err = j.runInSlot()
	}
	switch {
	case err == nil, j.o.Life.Err() != nil:
	case errors.Is(err, mvcc.ErrNoFork), errors.Is(err, keyspace.ErrNoMemory) && j.onlyRemoves():
		j.inApply()
	default:
		j.client.Refuse(j.ErrorReply(err))
	}
}

func (j *job) plan() (err error) {
	j.heavy(func() {
		var forks bool
		if j.keys, forks = j.o.Machine.Plan(&j.Job); !forks {
			err = mvcc.ErrNoFork
		}
	})
	if err == nil && len(j.keys) > mvcc.ForkKeysMax {
		for _, k := range j.keys {
			err = j.widen(k.DB)
		}
		j.keys = nil
	}
	return err
}

// runInSlot returns nil if the client has its reply. A job that lacks memory runs again alone, if
// that gives it more.
func (j *job) runInSlot() error {
	j.slots <- struct{}{}
	defer func() { <-j.slots }()
	number, others := j.started.Add(1), len(j.slots) > 1
	j.exclusive.RLock()
	err := j.runHolding()
	j.exclusive.RUnlock()

	scriptMayGrow := j.o.Conf.Bytes("script-memory-max") == 0 && j.share(shareScriptAlone) > keyspace.DefaultScriptBytes
	others = others || j.started.Load() > number
	if j.alone = command.ExceedsScriptMemory(err) && scriptMayGrow || errors.Is(err, keyspace.ErrNoMemory) && others; !j.alone {
		return err
	}
	j.exclusive.Lock()
	defer j.exclusive.Unlock()
	return j.runHolding()
}

// runHolding makes the job's attempts while other nodes know of it.
func (j *job) runHolding() (err error) {
	j.ID = rand.Uint64()
	ctx, cancel := context.WithCancel(j.o.Life)
	defer cancel()
	j.o.Holds.claim(ctx, j.ID, j.keys)
	go j.keepAlive(ctx, j.ID)
	j.heavy(func() { err = j.attempts() })
	return err
}

func (j *job) heavy(work func()) {
	done := make(chan struct{})
	j.o.Heavy(func() {
		defer close(done)
		work()
	})
	<-done
}

// inApply sends the request to the log as it is. A command that only removes data has no limits
// there, and takes little memory.
func (j *job) inApply() {
	j.InApply.Add(1)
	request := j.Request
	if j.onlyRemoves() {
		request = append(sm.AppendRemoval(nil), request...)
	}
	j.client.Propose(request, &sm.Large{}, false)
}

// onlyRemoves reports whether the job may run as a removal: see sm.AppendRemoval.
func (j *job) onlyRemoves() bool {
	limited := j.o.Conf.Bytes("max-result-size") > 0 || j.o.Conf.Int("request-steps-max") > 0
	return j.Command != nil && onlyRemoves(j.Command) && !limited && j.isRelease4()
}

func (j *job) isRelease4() bool {
	return j.o.Machine.Semantics() >= uint64(keyspace.SemanticsOfRelease4)
}
