package large

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has the attempts of a job. The first one disturbs other clients least, and each that
// fails makes the next one claim more:
//
//	it used keys that it had not declared, and one changed    hold those too
//	that happened again, or it uses a whole database          lock the database
//	the lock was broken, or it uses a second database         lock all databases
//	it would copy a very large value for few changes          a longer trial in the log; if that fails, copy

const (
	// After that many conflicts a job locks its database, and after conflictsMax it goes to the log.
	// That takes a writer that ignores holds again and again, such as a slot move.
	conflictsOfKeys = 2
	conflictsMax    = 8

	// holdRounds is how many entries a job waits for before it reads. The first tells the nodes which keys to hold. Each may have one batch under
	// way and one open then.
	holdRounds = 3
	// lockPause is the time between two requests for a lock that another job has.
	lockPause = 20 * time.Millisecond

	// longTrial is how many times as many changes the second trial of a job may make.
	longTrial = 5

	// A part has an element for each timeOfElement that an entry takes anyway, so that slow disks and links get fewer and larger parts. See
	// mvcc.Draft.Cost for elements that count more.
	timeOfElement = 500 * time.Nanosecond
	partLeast     = 3000
	partMost      = 40_000
)

var (
	// errConflict means that something that a fork has read has changed since.
	errConflict = errors.New("large: the result is out of date")
	// errNoQuorum refuses a request, which has no effect without its result.
	errNoQuorum error = command.Error(commit.NoQuorum.Text())
)

// attempts returns nil if the client has its reply. It ends the job's holds.
func (j *job) attempts() error {
	for {
		err := j.attempt()
		if err == nil {
			j.Beside.Add(1)
			return nil
		}
		var answered bool
		if answered, err = j.prepareRetry(err); answered || err != nil {
			j.o.Holds.Set(j.ID, nil, false)
			j.submit(sm.AppendGiveUp(nil, j.ID))
			return err
		}
	}
}

// prepareRetry sets how the next attempt runs after one has failed. It returns an error if there is
// to be none, and true if the client has its reply.
func (j *job) prepareRetry(reason error) (answered bool, err error) {
	var needs mvcc.NeedsLockError
	switch {
	case errors.As(reason, &needs):
		return false, j.widen(needs.DB)
	case reason == mvcc.ErrCopyTooLarge:
		j.copyAll = true
		trial := append(sm.AppendTrial(nil, longTrial*j.Few, Steps(longTrial*j.Few)), j.Request...)
		if answered = j.client.Propose(trial, &sm.Large{}, true); answered {
			j.InApply.Add(1)
		}
		return answered, nil
	case reason != errConflict && reason != keyspace.ErrLockBroken && reason != sm.ErrStateReplaced:
		return false, reason
	}
	switch j.conflicts++; {
	case j.conflicts == conflictsMax:
		err = mvcc.ErrNoFork
	case j.locks:
		j.db = mvcc.AllDatabases
	case j.conflicts >= conflictsOfKeys:
		for _, k := range j.keys {
			err = j.widen(k.DB)
		}
	}
	return false, err
}

// widen makes the next attempts lock a database, in addition to what they lock already.
func (j *job) widen(db uint32) error {
	if !j.isRelease4() {
		return mvcc.ErrNoFork
	}
	if j.locks && j.db != db {
		db = mvcc.AllDatabases
	}
	j.locks, j.db = true, db
	return nil
}

// attempt runs the request on a fork, and takes its result to the log.
func (j *job) attempt() error {
	if err := j.hold(); err != nil {
		return err
	}
	f, err := j.fork()
	if err == nil {
		j.keys = f.Seen()
		err = j.write(f)
		f.Close()
	}
	j.forkBytes.Add(-j.bytes)
	if j.bytes = 0; err == nil && !j.client.Propose(f.Result, &sm.Large{Fork: f}, true) {
		return errConflict
	}
	return err
}

func (j *job) fork() (*sm.Fork, error) {
	m, scriptShare := j.newMonitor(), int64(shareScript)
	if j.alone {
		scriptShare = shareScriptAlone
	}
	defer func() { j.ran += time.Since(m.began) }()
	return j.o.Machine.Fork(&j.Job, sm.Attempt{
		Estimate: j.o.Estimate(), Seed: rand.Uint64(), Locked: j.locks, CopyAll: j.copyAll, ScriptBytes: j.share(scriptShare), Monitor: m,
	})
}

// hold returns when no node has writes under way for the job's keys, or for its locked database.
func (j *job) hold() error {
	keys := j.keys
	for rounds := 0; rounds < holdRounds; rounds++ {
		request := sm.AppendHold(nil, j.ID, keys)
		if j.locks {
			request = sm.AppendLock(nil, j.ID, j.db)
		}
		start := time.Now()
		reply, err := j.await(j.submit(request))
		if err != nil {
			return err
		}
		if j.trip, keys = min(j.trip, time.Since(start)), nil; reply == lockRefused {
			rounds = -1
			time.Sleep(lockPause)
		}
	}
	return nil
}

// lockRefused is the reply to sm.AppendLock while another job has the lock.
const lockRefused = ":0\r\n"

func (j *job) keepAlive(ctx context.Context, id uint64) {
	tick := time.NewTicker(holdLife / 3)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			j.submit(sm.AppendHold(nil, id, nil))
		}
	}
}

// write takes the parts of a result to the log. One is under way while the next is made, so no
// entry has two.
func (j *job) write(f *sm.Fork) error {
	if !j.o.Machine.UpToDate(f) {
		return errConflict
	}
	if err := j.makeRoom(f); err != nil {
		return err
	}
	var last <-chan outcome
	for part := range f.Parts(min(max(int(j.trip/timeOfElement), partLeast), partMost)) {
		if _, err := j.await(last); err != nil {
			return err
		}
		last = j.submit(part)
	}
	_, err := j.await(last)
	return err
}

// makeRoom handles parts that do not fit into maxmemory. They would have keys evicted or writes
// refused, though the request may even remove data. So all writers and eviction wait for the
// result, as they do in Redis.
func (j *job) makeRoom(f *sm.Fork) error {
	switch {
	case j.fitsMaxmemory(f.Bytes()):
		return nil
	case j.onlyRemoves() || !j.isRelease4():
		return mvcc.ErrNoFork
	case j.locks: // a new lock would hide a change since the fork began
		return nil
	}
	_, err := j.await(j.submit(sm.AppendLock(nil, j.ID, mvcc.AllDatabases)))
	return err
}

func (j *job) fitsMaxmemory(bytes int64) bool {
	limit, m := j.o.Conf.Bytes("maxmemory"), j.o.Machine
	if limit == 0 || bytes == 0 {
		return true
	}
	defer m.RUnlock()
	return m.RLock() && m.Space().Store.DataMemory().Used+2*bytes <= limit
}

// outcome is what became of a request of the job itself.
type outcome struct {
	reply  string
	failed bool
}

func (j *job) submit(request []byte) <-chan outcome {
	done := make(chan outcome, 1)
	if j.o.Life.Err() == nil {
		batch := j.o.Writer.Open(len(request), commit.Front{})
		batch.Body = append(batch.Body, request...)
		batch.Requests++
		decided := func(reply []byte, failed bool) { done <- outcome{string(reply), failed} }
		batch.Local.Ops = append(batch.Local.Ops, sm.LocalOp{Kind: sm.OpRequest, Proto: resp.RESP2, Owner: decided})
		j.o.Writer.Done(batch, nil)
	}
	return done
}

// await returns the reply to a request, or at once if done is nil.
func (j *job) await(done <-chan outcome) (reply string, err error) {
	if done == nil {
		return "", nil
	}
	select {
	case o := <-done:
		if o.failed {
			return "", errNoQuorum
		}
		return o.reply, nil
	case <-j.o.Life.Done():
		return "", j.o.Life.Err()
	}
}
