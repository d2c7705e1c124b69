package sm

import (
	"errors"
	"runtime/debug"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Job is a command or a MULTI block that runs in the background.
type Job struct {
	ID              uint64 // random
	Request         []byte
	DB              uint32   // DB and Args may be given instead of Request, which Plan then builds
	Args            [][]byte // Plan and RunOnScratch overwrite the list
	Op              LocalOp  // as if the request went to the log
	SmallChangesMax int      // the number of changes up to which a request is not large

	Command   *command.Spec // set by Plan: the job's command; nil for a MULTI block
	guards    []Guard
	arguments int // the number of arguments of all commands
}

// ErrorReply returns the reply to a job that had no effect because of an error.
func (j *Job) ErrorReply(err error) []byte {
	v := command.ErrorReply(err)
	if j.Command == nil {
		v = command.ExecAbort(v)
	}
	return v.Append(nil, resp.RESP2)
}

// Plan returns the keys that a job's commands name, but at most one more than mvcc.ScratchKeysMax.
// It returns false if the job cannot run on a scratch store. It must be called before RunOnScratch.
func (m *Machine) Plan(j *Job) (keys []mvcc.SeenKey, ok bool) {
	if j.Request == nil {
		j.Request = AppendCommand(make([]byte, 0, RequestSize(j.Args)), j.DB, j.Args)
	}
	x := execution{m: m, d: decoder{b: j.Request}, args: j.Args}
	multi, ops := x.d.byte() == requestMulti, 1
	if multi {
		for range x.d.count(guardSizeMin) {
			j.guards = append(j.guards, x.d.guard())
		}
		ops = x.d.count(opSizeMin)
	}
	type name struct {
		db  uint32
		key string
	}
	named := map[name]bool{}
	for range ops {
		if multi && x.d.byte() == opSlot {
			continue
		}
		var db uint32
		db, x.args = x.d.command(x.args[:0])
		spec, err := x.lookup(x.args)
		if err != nil || !spec.Arity.Allows(len(x.args)) || !spec.RunsInBackground() {
			return nil, false
		}
		if j.arguments += len(x.args); !multi {
			j.Command = spec
		}
		for _, at := range spec.Keys.Positions(nil, x.args) {
			if len(keys) > mvcc.ScratchKeysMax {
				break
			}
			if n := (name{db, string(x.args[at])}); !named[n] {
				named[n], keys = true, append(keys, mvcc.SeenKey{DB: db, Key: x.args[at]})
			}
		}
	}
	j.Args = x.args
	return keys, true
}

// ScratchRun is a job that has run on a scratch store. It has no effect until its Parts and its
// Result are applied.
type ScratchRun struct {
	Result []byte // the request that ends the job; set when all Parts were yielded

	job     *Job
	scratch *keyspace.ScratchSpace
	result  keyspace.Result
	outcome mvcc.Outcome
	inline  bool // the Result has all effects, and there are no chunks
	isLong  bool // the Result is of kind requestLongResult
	reply   []byte
	long    *LongReply
	reads   scratchReads
	blocked bool             // the command has found nothing, and its client waits
	effects []func(*LocalOp) // side effects on this node, which run when the result is applied
}

// RunOptions says how a job runs on a scratch store.
type RunOptions struct {
	Estimate    int64 // this node's estimate of log time
	Seed        uint64
	Locked      bool  // the job has locked a database: see AppendLockDatabase
	CopyAll     bool  // see mvcc.ScratchOptions
	ScriptBytes int64 // see keyspace.ScratchOptions
	Monitor     keyspace.Monitor
}

// ErrStateReplaced aborts a run because a snapshot replaces the state that it reads.
var ErrStateReplaced = errors.New("sm: the state is replaced")

// closeMonitor is a Monitor that also aborts the run when the state is closed.
type closeMonitor struct {
	keyspace.Monitor
	m *Machine
}

func (l closeMonitor) Check(u keyspace.Usage) error {
	if l.m.closing.Load() {
		return ErrStateReplaced
	}
	return l.Monitor.Check(u)
}

// RunOnScratch runs a job on the caller's goroutine, concurrently with Apply. The caller must Close
// the run, unless there is an error. The errors are:
//
//	mvcc.ErrNeedsRealStore                             the job has to run in apply
//	mvcc.ErrCopyTooLarge, mvcc.NeedsLockError  it has to run again with other RunOptions
//	keyspace.ErrLockBroken, ErrStateReplaced   it has to start again
//	any other                                  it was refused: see Job.ErrorReply
func (m *Machine) RunOnScratch(j *Job, a RunOptions) (*ScratchRun, error) {
	if m.IsReplica() {
		return nil, mvcc.ErrNeedsRealStore
	}
	f := &ScratchRun{job: j}
	err := m.WithSpace(func(shared *keyspace.Space) (err error) {
		shared.Store.RLock()
		now := m.LogTime()
		f.scratch, err = shared.NewScratch(keyspace.ScratchOptions{
			ScratchOptions: mvcc.ScratchOptions{SmallWeightMax: j.SmallChangesMax, ExpectedChanges: max(j.SmallChangesMax, j.arguments),
				CopyAll: a.CopyAll, Locked: a.Locked},
			Job: j.ID, Seed: a.Seed, ScriptBytes: a.ScriptBytes, Monitor: closeMonitor{a.Monitor, m},
		}, now)
		shared.Store.RUnlock()
		if err != nil {
			return err
		}
		defer f.scratch.Detach()
		// The job's own entries have set log time, unless log time is still catching up. A later
		// time would make a time to live of 0 expire in the future.
		if a.Estimate > now+clockStepMax {
			f.scratch.Tx.SetTTLBase(min(a.Estimate, wallMax))
		}
		return f.run(m)
	})
	if err == errClosed {
		err = ErrStateReplaced
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// run runs the request as apply does, with a Machine that records its callbacks for later.
func (f *ScratchRun) run(parent *Machine) (err error) {
	m := &Machine{scripting: parent.scripting, onScratch: true, o: Options{
		Table: parent.o.Table, Redirect: parent.o.Redirect, ReplyMax: parent.o.ReplyMax, CountSubscribers: parent.o.CountSubscribers,
		Rights: parent.o.Rights,
	}}
	m.o.OnDenied = func(_ *LocalOp, denials []command.Denial) {
		f.effects = append(f.effects, func(op *LocalOp) { parent.notifyDenials(op, &command.Caller{Denials: denials}) })
	}
	x, op := &m.x, f.job.Op
	op.DeferLongReads, x.deferCachedReads = false, true
	x.m, x.space, x.d, x.local, x.hasSubscribers = m, f.scratch.Space, decoder{b: f.job.Request}, &Local{}, true
	x.args, x.write.Scripting, x.write.ReadBudget = f.job.Args, m.scripting, &x.read.Budget
	f.scratch.MonitorBudget(&x.read.Budget)
	defer func() {
		if reason := recover(); reason != nil {
			err = parent.scratchPanicError(reason)
		}
	}()
	if err := x.transact(f.scratch.Tx, &op); err != nil {
		return mvcc.ErrNeedsRealStore
	}
	f.reply, f.long, f.blocked = x.local.Out, op.LongReply, op.Blocked
	m.Lookups.Add(f.scratch.Tx.Lookups())
	hits, misses := m.Lookups.Load()
	f.effects = append(f.effects, func(*LocalOp) { parent.Lookups.Add(keyspace.Lookups{Hits: hits, Misses: misses}) })
	f.reads = splitScratchReads(f.scratch, x.cachedReads)
	if list := f.scratch.Space.TakeRelayed(); len(list) > 0 && parent.o.Relay != nil {
		f.effects = append(f.effects, func(*LocalOp) { parent.o.Relay(list) })
	}
	f.result, f.outcome = f.scratch.Result()
	f.scratch.Check()
	return f.chooseForm()
}

// scratchPanicError returns the error for a panic of a run. After a bug the request runs in apply,
// which can recover from it.
func (m *Machine) scratchPanicError(reason any) error {
	switch e := reason.(type) {
	case keyspace.AbortError:
		return e.Err
	case mvcc.NeedsLockError:
		return e
	}
	if reason == error(mvcc.ErrCopyTooLarge) {
		return mvcc.ErrCopyTooLarge
	}
	if reason != error(mvcc.ErrNeedsRealStore) && m.o.OnPanic != nil {
		m.o.OnPanic("a large request", reason, debug.Stack())
	}
	return mvcc.ErrNeedsRealStore
}

// Seen returns the keys that the job has used outside of a locked database.
func (f *ScratchRun) Seen() []mvcc.SeenKey { return f.result.ReadSet }

// Bytes estimates the memory of the staged keys and chunks.
func (f *ScratchRun) Bytes() (n int64) {
	if !f.inline {
		n = f.scratch.Bytes()
	}
	staged := int64(0)
	for _, d := range f.outcome.Staged {
		staged += d.Bytes()
	}
	return max(n, staged)
}

// UpToDate reports whether the result of a run would be accepted now.
func (m *Machine) UpToDate(f *ScratchRun) bool {
	defer m.RUnlock()
	return m.RLock() && m.Space().UpToDate(f.job.ID, &f.result, m.LogTime())
}

// Close frees the memory of the keys. Result, Seen and the reply stay valid.
func (f *ScratchRun) Close() {
	if f.scratch != nil {
		f.scratch.Close()
		f.scratch, f.outcome, f.result.Effects = nil, mvcc.Outcome{}, keyspace.Effects{}
	}
}
