// Package large runs requests beside the log that would keep all other clients waiting if they ran in apply. docs/design/large.md has the
// reasons.
//
//	trial    SUNIONSTORE d a b     apply undoes it after large-request-changes changes, on all members alike
//	hold     d a b                 nodes delay the writes of their clients to these keys (holds.go)
//	                               this node runs the command on a fork, without a lock (sm.Machine.Fork)
//	part     3,000 members         for a draft, which nobody sees. Writes of others go between the parts
//	part     ...
//	result                         if d, a and b are unchanged, the draft becomes d, at one revision
//
// A request that cannot take this way goes to the log as it is. So nothing is refused for being large.
//
// # Goroutines
//
// Runner.Start starts two for each job: one does the work, and one tells the members each second that the job is alive. Both end with the job,
// or when Options.Life ends.
package large

import (
	"context"
	"hash/maphash"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	// A node runs a job at a time for each memoryOfJob bytes that it has. A job has its result in memory, and the values of its script.
	memoryOfJob = 512 << 20
	jobsMax     = 4

	forksMax = 3 // of one job, while its keys change all the same

	// holdRounds is how many entries a job waits for before it reads. The first tells the nodes which keys to hold. Each may have one batch under
	// way and one open then.
	holdRounds = 3

	// A part has an element for each timeOfElement that an entry takes anyway, so that slow disks and links get fewer and larger parts. See
	// mvcc.Draft.Cost for elements that count more.
	timeOfElement = 500 * time.Nanosecond
	partLeast     = 3000
	partMost      = 40_000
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
	// the client has its reply. large is for its op.
	Propose(request []byte, large *sm.Large) bool
	// Refuse answers a request that had no effect.
	Refuse(reply []byte)
}

// Runner runs the large requests of one node. Any goroutine may use it.
type Runner struct {
	Beside  atomic.Int64 // jobs that ended on a fork
	InApply atomic.Int64 // jobs that went to the log as they were
	Scripts Scripts

	o     Options
	slots chan struct{}
}

// New returns a Runner.
func New(o Options) *Runner {
	jobs := int64(jobsMax)
	if o.Memory > 0 {
		jobs = min(max(o.Memory/memoryOfJob, 1), jobsMax)
	}
	return &Runner{Scripts: Scripts{seed: maphash.MakeSeed()}, o: o, slots: make(chan struct{}, jobs)}
}

// job is a request at work.
type job struct {
	*Runner
	sm.Job
	client Client
	trip   time.Duration // the shortest time that one of its entries took
}

// Start begins a job and returns at once. The client gets one reply, unless the node ends first.
func (r *Runner) Start(request sm.Job, c Client) {
	j := &job{Runner: r, Job: request, client: c, trip: time.Hour}
	j.ID = rand.Uint64()
	go j.run()
}

func (j *job) run() {
	var keys []mvcc.Seen
	var forks bool
	if j.heavy(func() { keys, forks = j.o.Machine.Plan(&j.Job) }); !forks {
		j.inApply()
		return
	}
	for _, name := range j.Job.Scripts {
		j.Runner.Scripts.distrust(name)
	}
	j.slots <- struct{}{}
	defer func() { <-j.slots }()
	life, end := context.WithCancel(j.o.Life)
	defer end()
	j.o.Holds.claim(life, j.ID, keys)
	go j.keepAlive(life)
	j.heavy(func() {
		if !j.attempts(keys) {
			j.o.Holds.Set(j.ID, nil, false)
			j.submit(sm.AppendGiveUp(nil, j.ID))
		}
	})
}

func (j *job) heavy(work func()) {
	done := make(chan struct{})
	j.o.Heavy(func() {
		defer close(done)
		work()
	})
	<-done
}

func (j *job) inApply() {
	j.InApply.Add(1)
	j.client.Propose(j.Request, &sm.Large{})
}

// attempts answers the client in one way or another. It returns true if that was by a result.
func (j *job) attempts(keys []mvcc.Seen) bool {
	for range forksMax {
		if !j.hold(keys) {
			return j.noQuorum()
		}
		f := j.o.Machine.Fork(&j.Job, j.o.Estimate(), rand.Uint64(), func() bool { return j.o.Life.Err() != nil })
		if f == nil {
			break
		}
		keys = f.Seen()
		killed, fits, fresh := f.Killed(), j.fits(f), j.o.Machine.UpToDate(f)
		written := killed == nil && fits && fresh && j.write(f)
		switch f.Close(); {
		case j.o.Life.Err() != nil:
			return false
		case killed != nil:
			j.client.Refuse(killed)
			return false
		case !fits:
			j.inApply()
			return false
		case !fresh:
		case !written:
			return j.noQuorum()
		case j.client.Propose(f.Result, &sm.Large{Fork: f}):
			j.Beside.Add(1)
			return true
		}
	}
	j.inApply()
	return false
}

// noQuorum refuses the request, which has no effect without its result.
func (j *job) noQuorum() bool {
	j.client.Refuse(commit.NoQuorum.Append(nil, resp.RESP2))
	return false
}

func (j *job) hold(keys []mvcc.Seen) bool {
	for range holdRounds {
		start := time.Now()
		if !j.await(j.submit(sm.AppendHold(nil, j.ID, keys))) {
			return false
		}
		j.trip, keys = min(j.trip, time.Since(start)), nil
	}
	return true
}

func (j *job) keepAlive(life context.Context) {
	tick := time.NewTicker(holdLife / 3)
	defer tick.Stop()
	for {
		select {
		case <-life.Done():
			return
		case <-tick.C:
			j.submit(sm.AppendHold(nil, j.ID, nil))
		}
	}
}

// fits reports whether maxmemory has room for the drafts and their history. If not, they would have keys evicted or writes refused, though
// the request may even remove data.
func (j *job) fits(f *sm.Fork) bool {
	limit, m := j.o.Conf.View().Bytes("maxmemory"), j.o.Machine
	if limit == 0 || f.Bytes() == 0 {
		return true
	}
	defer m.RUnlock()
	return m.RLock() && m.Space().Store.DataMemory().Used+2*f.Bytes() <= limit
}

// write fills the drafts. One part is under way while the next is made, so no entry has two.
func (j *job) write(f *sm.Fork) bool {
	var last <-chan bool
	for part := range f.Parts(min(max(int(j.trip/timeOfElement), partLeast), partMost)) {
		if last != nil && !j.await(last) {
			return false
		}
		last = j.submit(part)
	}
	return last == nil || j.await(last)
}

// submit proposes a request. The channel tells whether it was applied.
func (j *job) submit(request []byte) <-chan bool {
	applied := make(chan bool, 1)
	if j.o.Life.Err() == nil {
		batch := j.o.Writer.Open(len(request), commit.Front{})
		batch.Body = append(batch.Body, request...)
		batch.Requests++
		batch.Local.Ops = append(batch.Local.Ops, sm.LocalOp{Kind: sm.OpRequest, Owner: func(_ []byte, failed bool) { applied <- !failed }})
		j.o.Writer.Done(batch, nil)
	}
	return applied
}

func (j *job) await(applied <-chan bool) bool {
	select {
	case ok := <-applied:
		return ok
	case <-j.o.Life.Done():
		return false
	}
}
