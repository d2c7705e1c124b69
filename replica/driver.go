package replica

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// This file connects the core to clocks, sockets, the disk and the machine. The goroutine that
// brings an event steps the core and sends the messages, so no other has to be woken for that:
//
//	now := r.lock()
//	r.core.Timer(now) // or another event
//	r.unlock()

// now returns the core's time.
func (r *Replica) now() time.Duration { return r.env.now() }

func (r *Replica) lock() (now time.Duration) {
	r.mu.Lock()
	return r.now()
}

// unlock does what the core asks for, releases mu, and then reports finished calls.
func (r *Replica) unlock() {
	out := &r.core.Out
	r.publishStatus() // first, since IsSingleNode must be false before a message leaves
	if len(out.Messages) > 0 {
		r.send(out.Messages)
		clear(out.Messages)
	}
	for _, node := range out.SnapshotsFor {
		r.startSnapshot(node)
	}
	if len(out.Leaders) > 0 || out.MembersChanged {
		r.announce(out.Leaders, out.MembersChanged)
	}
	if at := r.core.Deadline(); at < r.timerAt { // a timer that fires too early costs less than moving it for each event
		r.timerAt = at
		r.timer.Reset(at - r.now())
	}
	var buf [8]core.Finished
	finished := append(buf[:0], out.Finished...)
	clear(out.Finished)
	*out = core.Output{Messages: out.Messages[:0], Finished: out.Finished[:0]}
	hasSave, hasApply, hasLogRead := r.core.HasSave(), r.core.HasApply(), r.core.HasLogRead()
	r.mu.Unlock()
	if hasSave {
		signal(r.saveWake)
	}
	if hasApply {
		signal(r.applyWake)
	}
	if hasLogRead {
		signal(r.logReadWake)
	}
	for _, f := range finished {
		f.Done(f.Err)
	}
}

// publishStatus copies what other goroutines read without mu.
func (r *Replica) publishStatus() {
	s, last := r.core.Status(), &r.status
	if s.IsSingleNode != last.IsSingleNode {
		r.isSingleNode.Store(s.IsSingleNode)
	}
	if s.MayDeferUntil != last.MayDeferUntil {
		r.mayDeferUntil.Store(int64(s.MayDeferUntil))
	}
	if s.MayDeferUntil < last.MayDeferUntil {
		signal(r.syncWake)
	}
	if s.FirstIndex != last.FirstIndex || s.LastIndex != last.LastIndex {
		r.firstIndex.Store(s.FirstIndex)
		r.lastIndex.Store(s.LastIndex)
	}
	if s.AppliedIndex != last.AppliedIndex {
		r.raftAppliedIndex.Store(s.AppliedIndex)
	}
	*last = s
}

func (r *Replica) send(messages []raftmsg.Message) {
	if r.isIsolated.Load() {
		return
	}
	if r.opts.filterMessages != nil {
		messages = r.opts.filterMessages(messages)
	}
	for i := range messages {
		r.ackTimes.sent(&messages[i], time.Now)
	}
	r.transport.Send(messages)
}

// receive is called by the transport.
func (r *Replica) receive(messages []raftmsg.Message) {
	messages = slices.DeleteFunc(messages, func(m raftmsg.Message) bool { return r.Refuses(m.From) || r.isIsolated.Load() })
	for i := range messages {
		switch m := &messages[i]; {
		case m.Type == raftmsg.Propose:
			r.awaitPace(m)
		case m.Type == raftmsg.HeartbeatResp:
			r.compactor.recordApplied(m.From, m.Commit)
		case m.Type == raftmsg.AppendResp && !m.Reject:
			r.compactor.recordProgress(m.From, m.Index)
			r.ackTimes.acknowledged(m.From, m.Index, time.Now)
		}
	}
	hasReturned := false
	defer func() {
		if !hasReturned { // a simulation's OnFatal ends only this goroutine, and then closes the replica
			r.mu.Unlock()
		}
	}()
	r.core.Receive(r.lock(), messages)
	hasReturned = true
	r.unlock()
}

// onDropped is called by the transport.
func (r *Replica) onDropped(to uint64) {
	r.core.Dropped(r.lock(), to)
	r.unlock()
}

func (r *Replica) runTimer() {
	for {
		select {
		case <-r.timer.C:
			r.onTimer()
		case <-r.stop:
			return
		}
	}
}

func (r *Replica) onTimer() {
	now := r.lock()
	r.timerAt = core.Never
	r.core.Timer(now)
	r.unlock()
}

// runSaves writes the log. A single node's save may return when its sync has begun, and with
// deferred syncs any member's may return without one. Raft takes both for saved.
func (r *Replica) runSaves() {
	for {
		select {
		case <-r.saveWake:
		case <-r.stop:
			return
		}
		update, ok := r.core.TakeSave(r.lock())
		r.mu.Unlock()
		if !ok {
			continue
		}
		r.save(update)
		r.core.Saved(r.lock())
		r.unlock()
	}
}

func (r *Replica) save(update raftlog.Update) {
	start := time.Now()
	if err := r.raftLog.Save(update); err != nil {
		r.fatalLogError(err)
	}
	if err := r.recordVoters(&update); err != nil {
		r.fatalLogError(err)
	}
	signal(r.syncWake)
	if len(update.Entries) > 0 && !r.opts.DeferSyncs { // otherwise see OnSync
		ended := time.Now()
		r.diskSaveTimes.record(saveTiming{ended, ended.Sub(start)})
	}
}

// PollSave wakes runSaves if the disk has completed its write. It does not block. A busy event loop
// calls it before it yields, since Go would notice the completion only milliseconds later.
func (r *Replica) PollSave() { r.raftLog.PollWrite() }

// runLogReads reads old entries for members that lag.
func (r *Replica) runLogReads() {
	for {
		select {
		case <-r.logReadWake:
			r.readLog()
		case <-r.stop:
			return
		}
	}
}

func (r *Replica) readLog() {
	r.mu.Lock()
	read := r.core.TakeLogRead()
	r.mu.Unlock()
	if read != nil {
		read.Run()
		r.core.LogReadDone(r.lock(), read)
		r.unlock()
	}
}

// runApplies is the only goroutine that calls the machine, except to flush it or to write a pinned
// state.
func (r *Replica) runApplies() {
	for {
		select {
		case <-r.applyWake:
			if !r.applyNext() {
				return
			}
		case call := <-r.applyCalls:
			call()
		case <-r.stop:
			return
		}
	}
}

// applyNext does the core's next task, if there is one. It returns false if Close interrupted it.
func (r *Replica) applyNext() bool {
	r.mu.Lock()
	task, ok := r.core.TakeApply()
	r.mu.Unlock()
	if !ok {
		return true
	}
	if !r.apply(task) {
		return false
	}
	r.core.Applied(r.lock())
	r.unlock()
	return true
}

// apply passes a task to the machine. It returns false if Close interrupted it.
func (r *Replica) apply(task core.Apply) bool {
	var err error
	if task.Snapshot != nil {
		if err = r.installSnapshot(task.Snapshot); err != nil && stopped(r.stop) {
			return false // the next startup installs it
		}
	} else if len(task.Commands) > 0 {
		err = r.applyCommands(task.Commands)
	}
	if err != nil {
		r.fatal(err.Error())
	}
	return true
}

func (r *Replica) applyCommands(entries []raftmsg.Entry) error {
	last, bytes := entries[len(entries)-1].Index, 0
	r.applyingIndex.Store(last)
	err := r.opts.Machine.Apply(func(yield func(uint64, []byte) bool) {
		for i := range entries {
			command, _ := entries[i].Command()
			r.crashMarker.begin(entries[i].Index, command)
			r.applyingEntry = &entries[i]
			if !yield(entries[i].Index, command) {
				return
			}
		}
	})
	r.applyingEntry = nil
	if err != nil {
		return fmt.Errorf("apply entries up to %d: %w", last, err)
	}
	r.crashMarker.end(last)
	r.machineIndex = last
	r.appliedIndex.Store(last)
	for i := range entries {
		bytes += len(entries[i].Body())
	}
	r.compactor.appliedBatch(last, bytes)
	return nil
}

// locateEntry is for EntryKeeper.
func (r *Replica) locateEntry(index uint64) (path string, offset int64, ok bool) {
	e := r.applyingEntry
	if e == nil || e.Index != index {
		return "", 0, false
	}
	command, _ := e.Command()
	path, offset, ok = r.raftLog.BodyPosition(e)
	return path, offset + int64(len(e.Body())-len(command)), ok
}

// betweenApplies calls f on the apply goroutine, with a description of the machine's state.
func (r *Replica) betweenApplies(f func(raftmsg.Snapshot) error) error {
	result := make(chan error, 1)
	call := func() {
		r.mu.Lock()
		s, ok := r.core.AppliedSnapshot()
		r.mu.Unlock()
		if !ok {
			result <- errNoSnapshot
			return
		}
		result <- f(s)
	}
	select {
	case r.applyCalls <- call:
		return <-result
	case <-r.stop:
		return ErrClosed
	}
}

func (r *Replica) fatalLogError(err error) { r.fatal("raft's log: " + err.Error()) }

// fatal reports why this member cannot continue, and panics: after a failed write of the log, an
// error of the state machine, or a broken invariant.
func (r *Replica) fatal(reason string) {
	for _, known := range []struct{ sign, advice string }{
		{"no space left on device", "the disk of the Raft log is full; free some space and start again, nothing acknowledged is lost"},
		{"disk quota exceeded", "the disk quota of the Raft log is used up; raise it and start again, nothing acknowledged is lost"},
		{"input/output error", "the disk of the Raft log failed; check it before starting again"},
	} {
		if strings.Contains(reason, known.sign) {
			reason = known.advice + ": " + reason
			break
		}
	}
	r.log.Error(reason, "component", "raft")
	if r.opts.OnFatal != nil {
		r.opts.OnFatal(reason)
	}
	panic(reason)
}

// signal wakes the goroutine that waits for a channel with a capacity of one.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

func stopped(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
