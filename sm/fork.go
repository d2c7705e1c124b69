package sm

import (
	"iter"
	"runtime/debug"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// resultBytesMax bounds the request that ends a job. Only messages can make it so long.
const resultBytesMax = 32 << 20

var killedInMulti = resp.Error("EXECABORT Transaction discarded because of: Script killed by user with SCRIPT KILL...")

// Job is a command or a MULTI block that runs beside the log.
type Job struct {
	ID      uint64 // random
	Request []byte
	DB      uint32   // with Args instead of Request, which Plan then makes
	Args    [][]byte // Plan and Fork overwrite the list
	Op      LocalOp  // as if the request went to the log
	Few     int      // the number of changes up to which a request is not large

	Scripts   [][]byte // set by Plan: the texts, hashes or names of the scripts that it runs
	guards    []Guard
	arguments int // of all commands
}

// Plan returns the keys that a job's commands name, or false if the job cannot run on a fork. It comes before Fork.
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
		if err != nil || !spec.Arity.Allows(len(x.args)) || !spec.Forks(x.args) {
			return nil, false
		}
		j.arguments += len(x.args)
		if spec.RunsScript() {
			j.Scripts = append(j.Scripts, x.args[spec.Keys.Counted-1])
		}
		for _, at := range spec.Keys.Positions(nil, x.args) {
			if n := (name{db, string(x.args[at])}); !named[n] {
				named[n], keys = true, append(keys, mvcc.Seen{DB: db, Key: x.args[at]})
			}
			if len(keys) > mvcc.ForkKeysMax {
				return nil, false
			}
		}
	}
	j.Args = x.args
	return keys, true
}

// Fork is a job that has run on a fork. It has no effect until its Parts and its Result are applied.
type Fork struct {
	Result []byte // the request that ends the job

	job     uint64
	keys    *keyspace.Fork
	result  keyspace.Result
	drafts  []mvcc.Draft
	reply   []byte
	long    *LongReply
	reads   forkReads
	blocked bool             // the command has found nothing, and its client waits
	effects []func(*LocalOp) // on this node, for the moment at which the result is applied
}

// Fork runs a job on the caller's goroutine, beside Apply. estimate is this node's estimate of log time, and scripts end when stop returns
// true. Fork returns nil if the request has to run in apply. Otherwise Close must follow.
func (m *Machine) Fork(j *Job, estimate int64, seed uint64, stop func() bool) *Fork {
	refused := refusals{byWrite: map[int]refusal{}}
	for {
		refused.writes, refused.another = 0, false
		if f := m.forkOnce(j, &refused, estimate, seed, stop); f != nil || !refused.another {
			return f
		}
	}
}

func (m *Machine) forkOnce(j *Job, refused *refusals, estimate int64, seed uint64, stop func() bool) *Fork {
	f := &Fork{job: j.ID}
	if m.Follows() || m.Beside(func(real *keyspace.Space) error {
		real.Store.RLock()
		now := m.LogTime()
		f.keys = real.Fork(mvcc.ForkOptions{Few: j.Few, Changes: max(j.Few, j.arguments)}, now, seed, stop)
		real.Store.RUnlock()
		defer f.keys.Detach()
		// The job's own entries have set log time, unless that is catching up. A later time would make a time to live of 0 end in the future.
		if estimate > now+clockStepMax {
			f.keys.Tx.CountFrom(min(estimate, wallMax))
		}
		return f.run(m, j, refused)
	}) != nil {
		f.Close()
		return nil
	}
	return f
}

// run runs the request as apply does, with a Machine that notes its callbacks for later.
func (f *Fork) run(real *Machine, j *Job, refused *refusals) (err error) {
	m := &Machine{scripting: real.scripting, forked: true, refusals: refused, o: Options{
		Table: real.o.Table, Redirect: real.o.Redirect, ReplyMax: real.o.ReplyMax, Audience: real.o.Audience, Rights: real.o.Rights,
	}}
	m.o.Denied = func(_ *LocalOp, denials []command.Denial) {
		f.effects = append(f.effects, func(op *LocalOp) { real.tellDenials(op, &command.Caller{Denials: denials}) })
	}
	x, op := &m.x, j.Op
	op.Patient, x.deferCachedReads = false, true
	x.m, x.space, x.d, x.local, x.listening = m, f.keys.Space, decoder{b: j.Request}, &Local{}, true
	x.args, x.write.Scripting, x.write.Reads = j.Args, m.scripting, &x.read.Budget
	defer func() {
		reason := recover()
		switch {
		case m.killed: // whatever it has read, it must not run again
			if f.result, f.drafts, f.long, f.effects = (keyspace.Result{}), nil, nil, nil; x.kind == requestMulti {
				f.reply = killedInMulti.Append(nil, op.Proto)
			}
			f.Result = nil
		case reason != nil:
			if err = mvcc.ErrNoFork; reason != err && real.o.Panicked != nil {
				real.o.Panicked("a large request", reason, debug.Stack())
			}
		}
	}()
	if err := x.transact(f.keys.Tx, &op); err != nil {
		return err
	}
	f.reply, f.long, f.blocked = x.local.Out, op.Long, op.Blocked
	m.Lookups.Add(f.keys.Tx.Lookups())
	hits, misses := m.Lookups.Load()
	f.effects = append(f.effects, func(*LocalOp) { real.Lookups.Add(keyspace.Lookups{Hits: hits, Misses: misses}) })
	f.reads = splitForkReads(f.keys, x.cachedReads)
	f.result, f.drafts = f.keys.Result()
	f.Result = appendNumbers(appendJob(nil, requestResult, j.ID), uint64(len(j.guards)))
	for i := range j.guards {
		f.Result = appendGuard(f.Result, &j.guards[i])
	}
	if f.Result = appendResult(f.Result, &f.result); len(f.Result) > resultBytesMax {
		return mvcc.ErrNoFork
	}
	return nil
}

// Killed returns the reply to a job whose script was killed, or nil. Such a job has no Result.
func (f *Fork) Killed() []byte {
	if f.Result != nil {
		return nil
	}
	return f.reply
}

// Seen returns the keys that the job has used.
func (f *Fork) Seen() []mvcc.Seen { return f.result.Seen }

// Bytes estimates the memory of the drafts.
func (f *Fork) Bytes() (n int64) {
	for _, d := range f.drafts {
		n += d.Bytes()
	}
	return n
}

// UpToDate reports whether the result of a fork would be accepted now.
func (m *Machine) UpToDate(f *Fork) bool {
	defer m.RUnlock()
	return m.RLock() && m.Space().UpToDate(&f.result, m.LogTime())
}

// Parts yields the requests that fill the drafts, each with edits of about that cost. A request is valid until the next one.
func (f *Fork) Parts(cost int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var request, body []byte
		var count, before uint64
		room := cost
		send := func() bool {
			request = append(appendNumbers(appendJob(request[:0], requestPart, f.job), count), body...)
			body, count, room = body[:0], 0, cost
			return yield(request)
		}
		for n, d := range f.drafts {
			begin := func() { body, count, before = append(appendNumbers(body, uint64(n)), byte(d.Type)), count+1, 0 }
			begin()
			for e := range d.Edits {
				if room <= 0 {
					if body = append(body, 0); !send() {
						return
					}
					begin()
				}
				body, before, room = appendEdit(body, e, before), e.Major, room-d.Cost(e)
			}
			body = append(body, 0)
		}
		if count > 0 {
			send()
		}
	}
}

// Close frees the memory of the keys. Result, Seen and the reply stay valid.
func (f *Fork) Close() {
	if f.keys != nil {
		f.keys.Close()
		f.keys, f.drafts, f.result.Writes = nil, nil, nil
	}
}
