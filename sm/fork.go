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
	ID      uint64 // random
	Request []byte
	DB      uint32   // with Args instead of Request, which Plan then makes
	Args    [][]byte // Plan and Fork overwrite the list
	Op      LocalOp  // as if the request went to the log
	Few     int      // the number of changes up to which a request is not large

	Command   *command.Spec // set by Plan: the job's command; nil for a block
	guards    []Guard
	arguments int // of all commands
}

// ErrorReply returns the reply to a job that had no effect because of an error.
func (j *Job) ErrorReply(err error) []byte {
	v := command.ErrorReply(err)
	if j.Command == nil {
		v = command.ExecAbort(v)
	}
	return v.Append(nil, resp.RESP2)
}

// Plan returns the keys that a job's commands name, but at most one more than mvcc.ForkKeysMax. It
// returns false if the job cannot run on a fork. It comes before Fork.
func (m *Machine) Plan(j *Job) (keys []mvcc.Seen, ok bool) {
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
		if err != nil || !spec.Arity.Allows(len(x.args)) || !spec.Forks() {
			return nil, false
		}
		if j.arguments += len(x.args); !multi {
			j.Command = spec
		}
		for _, at := range spec.Keys.Positions(nil, x.args) {
			if len(keys) > mvcc.ForkKeysMax {
				break
			}
			if n := (name{db, string(x.args[at])}); !named[n] {
				named[n], keys = true, append(keys, mvcc.Seen{DB: db, Key: x.args[at]})
			}
		}
	}
	j.Args = x.args
	return keys, true
}

// Fork is a job that has run on a fork. It has no effect until its Parts and its Result are applied.
type Fork struct {
	Result []byte // the request that ends the job; set when all Parts were yielded

	job     *Job
	keys    *keyspace.Fork
	result  keyspace.Result
	outcome mvcc.Outcome
	inline  bool // the Result has all effects, and there are no chunks
	isLong  bool // the Result is of kind requestLongResult
	reply   []byte
	long    *LongReply
	reads   forkReads
	blocked bool             // the command has found nothing, and its client waits
	effects []func(*LocalOp) // on this node, for the moment at which the result is applied
}

// Attempt says how a job runs on a fork.
type Attempt struct {
	Estimate    int64 // this node's estimate of log time
	Seed        uint64
	Locked      bool  // the job has locked a database: see AppendLock
	CopyAll     bool  // see mvcc.ForkOptions
	ScriptBytes int64 // see keyspace.ForkOptions
	Monitor     keyspace.Monitor
}

// ErrStateReplaced ends a fork, since a snapshot replaces the state that it reads.
var ErrStateReplaced = errors.New("sm: the state is replaced")

// leaveMonitor is a Monitor that also ends the fork when the state is closed.
type leaveMonitor struct {
	keyspace.Monitor
	m *Machine
}

func (l leaveMonitor) Check(u keyspace.Usage) error {
	if l.m.leaving.Load() {
		return ErrStateReplaced
	}
	return l.Monitor.Check(u)
}

// Fork runs a job on the caller's goroutine, concurrently with Apply. Close must follow, unless it
// returns an error. The errors are:
//
//	mvcc.ErrNoFork                             the job has to run in apply
//	mvcc.ErrCopyTooLarge, mvcc.NeedsLockError  it needs another Attempt
//	keyspace.ErrLockBroken, ErrStateReplaced   it has to start again
//	any other                                  it was refused: see Job.ErrorReply
func (m *Machine) Fork(j *Job, a Attempt) (*Fork, error) {
	if m.Follows() {
		return nil, mvcc.ErrNoFork
	}
	f := &Fork{job: j}
	err := m.Beside(func(real *keyspace.Space) (err error) {
		real.Store.RLock()
		now := m.LogTime()
		f.keys, err = real.Fork(keyspace.ForkOptions{
			ForkOptions: mvcc.ForkOptions{Few: j.Few, Changes: max(j.Few, j.arguments), CopyAll: a.CopyAll, Locked: a.Locked},
			Job:         j.ID, Seed: a.Seed, ScriptBytes: a.ScriptBytes, Monitor: leaveMonitor{a.Monitor, m},
		}, now)
		real.Store.RUnlock()
		if err != nil {
			return err
		}
		defer f.keys.Detach()
		// The job's own entries have set log time, unless that is catching up. A later time would make a time to live of 0 end in the future.
		if a.Estimate > now+clockStepMax {
			f.keys.Tx.CountFrom(min(a.Estimate, wallMax))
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

// run runs the request as apply does, with a Machine that notes its callbacks for later.
func (f *Fork) run(real *Machine) (err error) {
	m := &Machine{scripting: real.scripting, forked: true, o: Options{
		Table: real.o.Table, Redirect: real.o.Redirect, ReplyMax: real.o.ReplyMax, Audience: real.o.Audience, Rights: real.o.Rights,
	}}
	m.o.Denied = func(_ *LocalOp, denials []command.Denial) {
		f.effects = append(f.effects, func(op *LocalOp) { real.tellDenials(op, &command.Caller{Denials: denials}) })
	}
	x, op := &m.x, f.job.Op
	op.Patient, x.deferCachedReads = false, true
	x.m, x.space, x.d, x.local, x.listening = m, f.keys.Space, decoder{b: f.job.Request}, &Local{}, true
	x.args, x.write.Scripting, x.write.Reads = f.job.Args, m.scripting, &x.read.Budget
	f.keys.Watch(&x.read.Budget)
	defer func() {
		if reason := recover(); reason != nil {
			err = real.forkError(reason)
		}
	}()
	if err := x.transact(f.keys.Tx, &op); err != nil {
		return mvcc.ErrNoFork
	}
	f.reply, f.long, f.blocked = x.local.Out, op.Long, op.Blocked
	m.Lookups.Add(f.keys.Tx.Lookups())
	hits, misses := m.Lookups.Load()
	f.effects = append(f.effects, func(*LocalOp) { real.Lookups.Add(keyspace.Lookups{Hits: hits, Misses: misses}) })
	f.reads = splitForkReads(f.keys, x.cachedReads)
	if list := f.keys.Space.TakeRelayed(); len(list) > 0 && real.o.Relay != nil {
		f.effects = append(f.effects, func(*LocalOp) { real.o.Relay(list) })
	}
	f.result, f.outcome = f.keys.Result()
	f.keys.Check()
	return f.chooseForm()
}

// forkError returns the error for which a fork has panicked. A bug sends the request to apply,
// which knows how to survive it.
func (m *Machine) forkError(reason any) error {
	switch e := reason.(type) {
	case keyspace.AbortError:
		return e.Err
	case mvcc.NeedsLockError:
		return e
	}
	if reason == error(mvcc.ErrCopyTooLarge) {
		return mvcc.ErrCopyTooLarge
	}
	if reason != error(mvcc.ErrNoFork) && m.o.Panicked != nil {
		m.o.Panicked("a large request", reason, debug.Stack())
	}
	return mvcc.ErrNoFork
}

// Seen returns the keys that the job has used outside of a locked database.
func (f *Fork) Seen() []mvcc.Seen { return f.result.Seen }

// Bytes estimates the memory of the drafts and chunks.
func (f *Fork) Bytes() (n int64) {
	if !f.inline {
		n = f.keys.Bytes()
	}
	drafts := int64(0)
	for _, d := range f.outcome.Drafts {
		drafts += d.Bytes()
	}
	return max(n, drafts)
}

// UpToDate reports whether the result of a fork would be accepted now.
func (m *Machine) UpToDate(f *Fork) bool {
	defer m.RUnlock()
	return m.RLock() && m.Space().UpToDate(f.job.ID, &f.result, m.LogTime())
}

// Close frees the memory of the keys. Result, Seen and the reply stay valid.
func (f *Fork) Close() {
	if f.keys != nil {
		f.keys.Close()
		f.keys, f.outcome, f.result.Effects = nil, mvcc.Outcome{}, keyspace.Effects{}
	}
}
