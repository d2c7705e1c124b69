package admin

import (
	"errors"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/fromredis/redisfiles"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
)

// persistenceCommands are Redis' commands for saving. Every write is durable before its reply, so
// no save is needed for safety. SAVE and BGSAVE still write dbfilename, because backup jobs call
// them and then copy that file. They also flush the store to its files, so that the log can be
// shortened and the next start is quick.
func (nd *Node) persistenceCommands() []sessionCommand {
	save := declare.WithComplexity("O(B) for B bytes that have to be written.",
		declare.Node("SAVE", "", "Writes an RDB file on this node, flushes its store, and then answers.", "1.0.0", command.Exactly(1),
			declare.Operator|command.NoMulti, 0, nd.save))
	lastSave := declare.WithTip("nondeterministic_output",
		declare.Node("LASTSAVE", "", "Tells when this node last completed a save, in Unix seconds.", "1.0.0", command.Exactly(1),
			declare.Anytime|command.Fast, acl.Admin|acl.Dangerous, nd.lastSave))
	shutdown := declare.WithComplexity("O(B) for B bytes that have to be written.",
		declare.Node("SHUTDOWN", "[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]",
			"Stops this node in an orderly way.", "1.0.0", command.AtLeast(1),
			declare.Operator|declare.Anytime|command.NoMulti|command.AllowBusy, 0, nd.shutDown))
	return []sessionCommand{
		save,
		declare.Node("BGSAVE", "[SCHEDULE]", "Starts what SAVE does, and answers at once.", "1.0.0", command.AtLeast(1),
			declare.Operator, 0, nd.bgSave),
		declare.Node("BGREWRITEAOF", "", "Asynchronously shortens the log.", "1.0.0", command.Exactly(1), declare.Operator, 0,
			nd.bgRewrite),
		lastSave,
		shutdown,
	}
}

// saveTracker describes the saves that clients have asked for, and those of save points.
type saveTracker struct {
	mu sync.Mutex
	saveStatus
	savePointStartedAt time.Time // zero unless the save of a save point is running

	// With keep-redis-files, a rewrite ends with a long export. Rewrites that arrive meanwhile are
	// not refused, but share one more run.
	acceptsRewrites  bool
	isRewriteWaiting bool
}

type saveStatus struct {
	saveRunning      bool
	rewriteRunning   bool
	saveStartedAt    time.Time
	rewriteStartedAt time.Time
	lastSuccessAt    time.Time // when a save or a rewrite last succeeded; at first, when the process started
	lastSavedRev     uint64    // the revision that this save or rewrite covers
	lastSaveOK       bool
	lastSaveDuration time.Duration // of the last save; negative if there was none
	saveCount        int64
	lastRewriteOK    bool
	rewriteDuration  time.Duration // of the last rewrite; negative if there was none
	rewriteCount     int64
	rewriteFailures  int64 // since the last success
}

// init sets the state at startup, when the data of revision has been loaded.
func (t *saveTracker) init(revision uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.saveStatus = statusWithoutSaves(revision, time.Now())
}

func statusWithoutSaves(revision uint64, since time.Time) saveStatus {
	return saveStatus{
		lastSuccessAt: since, lastSavedRev: revision, lastSaveOK: true, lastRewriteOK: true, lastSaveDuration: -1, rewriteDuration: -1,
	}
}

// reportSaves is saveTracker.report, also before init: no save has failed while the node starts.
func (nd *Node) reportSaves() saveStatus {
	if status := nd.saves.report(); !status.lastSuccessAt.IsZero() {
		return status
	}
	return statusWithoutSaves(nd.Revision(), time.Now().Add(-nd.Clock.Up()))
}

func (t *saveTracker) report() saveStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	status := t.saveStatus
	if !t.savePointStartedAt.IsZero() && !status.saveRunning {
		status.saveRunning, status.saveStartedAt = true, t.savePointStartedAt
	}
	return status
}

// OnSavePoint shows the save of a save point in INFO and LASTSAVE. A client's save is not refused
// meanwhile, but waits. LASTSAVE then changes only after the client's save, since a backup job
// takes that change for the end of its BGSAVE. If only the AOF is due, a failure leaves the status
// of the last dump as it is.
func (nd *Node) OnSavePoint(isDumpDue bool) (finish func(error)) {
	revision, t := nd.Revision(), &nd.saves
	t.mu.Lock()
	defer t.mu.Unlock()
	t.savePointStartedAt = time.Now()
	return func(err error) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if !t.saveRunning && (isDumpDue || err == nil) {
			t.recordSave(revision, time.Since(t.savePointStartedAt), err)
		}
		t.savePointStartedAt = time.Time{}
	}
}

func (s *saveStatus) recordSave(revision uint64, took time.Duration, err error) {
	s.lastSaveOK, s.lastSaveDuration = err == nil, took
	s.saveCount++
	if err == nil {
		s.lastSuccessAt, s.lastSavedRev = time.Now(), revision
	}
}

// changes returns the number of revisions since the last save.
func (s *saveStatus) changes(nd *Node) uint64 { return nd.Revision() - s.lastSavedRev }

func currentSeconds(running bool, startedAt time.Time) int64 {
	if !running {
		return -1
	}
	return int64(time.Since(startedAt) / time.Second)
}

// tryStart reports whether the caller may begin a save or a rewrite. If so, the caller must call
// finishSave or finishRewrite. A save may begin during a rewrite, which takes long with
// keep-redis-files.
func (t *saveTracker) tryStart(rewrite bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.saveRunning || rewrite && t.rewriteRunning {
		return false
	}
	if rewrite {
		t.rewriteRunning, t.rewriteStartedAt = true, time.Now()
	} else {
		t.saveRunning, t.saveStartedAt = true, time.Now()
	}
	return true
}

func (t *saveTracker) finishSave(revision uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.saveRunning = false
	t.recordSave(revision, time.Since(t.saveStartedAt), err)
}

func (t *saveTracker) acceptRewrites() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.acceptsRewrites = true
}

// tryRepeatRewrite reports whether the running rewrite is going to run once more.
func (t *saveTracker) tryRepeatRewrite() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isRewriteWaiting = t.acceptsRewrites
	return t.isRewriteWaiting
}

// finishRewrite reports whether the caller must run another rewrite.
func (t *saveTracker) finishRewrite(err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastRewriteOK, t.rewriteDuration = err == nil, time.Since(t.rewriteStartedAt)
	t.rewriteCount++
	t.rewriteFailures++
	if err == nil {
		t.rewriteFailures = 0
	}
	t.rewriteRunning, t.acceptsRewrites = t.isRewriteWaiting, t.isRewriteWaiting
	t.isRewriteWaiting, t.rewriteStartedAt = false, time.Now()
	return t.rewriteRunning
}

// flush writes everything applied so far to the store's files, and lets the log be shortened. It
// blocks.
func (nd *Node) flush() error { return nd.runSave(nd.Replica.Snapshot) }

// saveDump writes dbfilename, and then does what flush does. It blocks.
func (nd *Node) saveDump() error {
	return nd.runSave(func() error { return errors.Join(nd.WriteDump(), nd.Replica.Snapshot()) })
}

// runSave runs a save that tryStart has allowed, and records its result.
func (nd *Node) runSave(save func() error) error {
	revision := nd.Revision()
	err := save()
	nd.saves.finishSave(revision, err)
	if err != nil {
		nd.Log.Error("save failed", "err", err)
	}
	return err
}

// rewrite runs a rewrite that tryStart has allowed. It does what flush does, and then writes the
// append-only file.
func (nd *Node) rewrite() {
	for {
		err := nd.Replica.Snapshot()
		nd.saves.acceptRewrites()
		err = errors.Join(err, nd.RewriteAOF())
		isRepeated := nd.saves.finishRewrite(err)
		if err != nil {
			nd.Log.Error("save failed", "err", err)
		}
		if !isRepeated {
			return
		}
	}
}

var errSaving = resp.Error("ERR Background save already in progress")

func (nd *Node) save(s *clients.Session, _ [][]byte) resp.Value {
	return s.RunOnPool(func() resp.Value {
		if !nd.saves.tryStart(false) {
			return errSaving
		}
		if err := nd.saveDump(); err != nil {
			return resp.Error("ERR " + words.OneLine(err.Error()))
		}
		return resp.OK()
	})
}

func (nd *Node) bgSave(_ *clients.Session, args [][]byte) resp.Value {
	if len(args) > 2 || len(args) == 2 && !argv.Is(args[1], "SCHEDULE") {
		return argv.ErrSyntax
	}
	if !nd.saves.tryStart(false) {
		return errSaving
	}
	nd.Pool.Run(func() { nd.saveDump() })
	return resp.Simple("Background saving started")
}

func (nd *Node) bgRewrite(_ *clients.Session, _ [][]byte) resp.Value {
	switch {
	case nd.saves.tryRepeatRewrite():
	case nd.saves.tryStart(true):
		nd.Pool.Run(nd.rewrite)
	default:
		return resp.Error("ERR Background append only file rewriting already in progress")
	}
	return resp.Simple("Background append only file rewriting started")
}

func (nd *Node) lastSave(_ *clients.Session, _ [][]byte) resp.Value {
	return resp.Int(nd.reportSaves().lastSuccessAt.Unix())
}

// shutDown asks the process to exit. The connection then closes without a reply. NOSAVE loses no
// data, since the log has every write. NOW skips shutdown-delay. FORCE has no effect: the server
// exits even if a save fails, with the code 1.
func (nd *Node) shutDown(s *clients.Session, args [][]byte) resp.Value {
	var save, noSave, abort, now, other bool
	mode := redisfiles.StopDefault
	for _, arg := range args[1:] {
		switch {
		case argv.Is(arg, "NOSAVE"):
			noSave, mode = true, redisfiles.StopNoSave
		case argv.Is(arg, "SAVE"):
			save, mode = true, redisfiles.StopSave
		case argv.Is(arg, "NOW"):
			now, other = true, true
		case argv.Is(arg, "FORCE"):
			other = true
		case argv.Is(arg, "ABORT"):
			abort = true
		default:
			return argv.ErrSyntax
		}
	}
	if save && noSave || abort && (save || noSave || other) {
		return argv.ErrSyntax
	}
	if abort && nd.Stopping.Load() {
		return resp.Error("ERR The shutdown cannot be aborted.")
	}
	if abort {
		return resp.Error("ERR No shutdown in progress.")
	}
	nd.Log.Warn("Stopping because a client sent SHUTDOWN")
	nd.Shutdown(now, mode)
	s.Suspend() // never finished
	return resp.None
}
