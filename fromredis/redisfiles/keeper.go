// Package redisfiles implements keep-redis-files: it keeps Redis' dump and append-only file (AOF)
// as current as the save points say, and notices when another program has changed them. Backup jobs
// and a returning redis-server read these files. The node itself reads them only in an import.
//
// Two rules protect the user's data:
//
//   - A save deletes only files that this node has written from its present data. It sets other
//     files aside: see aside.go, which has two exceptions. For a full disk, see release.go.
//   - A node that has data imports nothing unless the operator asks for it: see startup.go.
//
// Keeper.Start starts one goroutine, for which Keeper.Stop waits.
package redisfiles

import (
	"cmp"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/conf"
)

// checkInterval is the time between two checks of the save points, which are in seconds.
const checkInterval = 250 * time.Millisecond

// ErrNoSpace is the error of an export that would use the space which writes need.
var ErrNoSpace = errors.New("free disk space is at free-space-reserve: there is no room to make the copy in")

// Reasons for which the old files are worth more than new ones.
var (
	errIncomplete    = errors.New("this node does not have all data yet")
	errInUse         = errors.New("another process, probably a redis-server, is writing to the append-only file")
	errImportPending = errors.New("the file " + importMarker + " asks the next startup to import Redis' files")
)

// Trigger says why a save runs.
type Trigger int

// The triggers.
const (
	ByClient    Trigger = iota + 1 // SAVE, BGSAVE or BGREWRITEAOF
	BySavePoint                    // the directive save
	ByShutdown                     // the node has stopped serving
)

// Position identifies a state of the data.
type Position struct {
	GroupID       uint64 `json:"group"`
	Revision      uint64 `json:"revision"`
	FunctionsHash uint32 `json:"functions"` // functions have no revision
	ChangeCount   int64  `json:"-"`         // since the process started; a revision may have many
}

// Node is what a Keeper needs of a running node.
type Node struct {
	// Position reports false while a snapshot or the data of a primary are being loaded.
	Position func() (p Position, isComplete bool)
	// Export writes the same RDB file to all files. It returns a warning about what Redis will miss
	// or may not load, or "".
	Export func(files []*os.File, by Trigger) (caveat string, err error)
	// OnSavePoint is called when an automatic save of the dump begins, and its result when that has
	// ended. If the dump is not due, the AOF is.
	OnSavePoint func(isDumpDue bool) (finish func(error))
	// SpareBytes returns how much may be written to the disk before writes are refused.
	SpareBytes func() int64
	// IsExporting reports whether a client is fetching a copy.
	IsExporting func() bool
}

// Keeper keeps the files of one node. Startup calls Open, and then Start.
type Keeper struct {
	conf      *conf.Set
	log       *slog.Logger
	dir       string
	isSingle  bool // at startup
	isNewNode bool
	node      Node
	stop      chan struct{}
	done      sync.WaitGroup
	warnings  atomic.Pointer[[]string]
	fetched   fetchedCopies

	releasable   releasableFiles
	wasReleased  atomic.Bool // since the last complete save
	hasAOFFailed atomic.Bool // its last save has failed

	afterStep func() error                // lets tests fail or crash after each change of the directory
	link      func(from, to string) error // os.Link, except in tests

	mu        sync.Mutex // held during a save; guards the following fields
	isStarted bool
	record    record
	changed   []string // the files that another program has changed, until a save sets them aside
	lastErr   error    // of the last save
	retry     backoff

	lastDumpName  string // of the last dump that this process has written
	statesAtStart map[string]fileState
}

// Import describes what this startup has imported from the data directory.
type Import struct {
	Path       string // "" if there was no import
	HasSkipped bool   // values or search indexes
}

// Start must be called before clients can write.
func (k *Keeper) Start(node Node, imported Import) {
	k.begin(node, imported)
	k.done.Go(func() {
		for {
			select {
			case <-time.After(checkInterval):
				k.saveIfDue(time.Now())
			case <-k.stop:
				return
			}
		}
	})
}

// Save writes the dump, and the AOF if there should be one. It waits for a running save first.
func (k *Keeper) Save() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := settingsOf(k.conf).withDump()
	s.isDumpRequested = true
	err := k.save(s, ByClient)
	if err == nil || !s.writesAOF {
		return err
	}
	before, hadAOF, isFull := k.record.Saved, k.record.SavedAOF, errors.Is(err, ErrNoSpace)
	err = k.save(s.withoutAOF(), ByClient) // the client has asked only for the dump
	if err != nil || !isFull {
		return err
	}
	after := k.record.Saved
	if hadAOF && after.Revision == before.Revision && after.FunctionsHash == before.FunctionsHash {
		k.record.SavedAOF = true
	} else {
		k.releaseAOF()
	}
	return nil
}

// RewriteAOF does what a save point does, if there should be an AOF.
func (k *Keeper) RewriteAOF() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s := settingsOf(k.conf); s.writesAOF {
		s.writesDump = s.writesDump && k.checkDumpOwner(s) == nil
		return k.save(s, ByClient)
	}
	return nil
}

// HasAOFFailed reports whether there should be an AOF, and its last save has failed. It does not
// wait for a save.
func (k *Keeper) HasAOFFailed() bool {
	return k.hasAOFFailed.Load() && settingsOf(k.conf).writesAOF
}

// Stop ends the save points, saves what the files lack, and records the clean stop. The caller must
// have cancelled a running export.
func (k *Keeper) Stop(mode StopMode) (err error) {
	close(k.stop)
	k.done.Wait()
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.isStarted {
		return nil
	}
	k.lastErr = nil // the stop itself may have cancelled a save
	k.publishWarnings()
	s := settingsOf(k.conf)
	k.noteMissing(s)
	if k.owesDump(s) {
		s = s.withDump()
	}
	s = s.atStop(mode)
	if s.writesDump {
		err = k.checkDumpAtStop(s, mode)
		s.writesDump = err == nil
	}
	position, _ := k.node.Position()
	if s.writesAOF && mode != StopSave { // Redis ignores the dump
		err = nil
	}
	if s.writesAny() && (mode == StopSave || k.record.unsavedChanges(position, s) > 0) {
		k.log.Info("Saving Redis' files before the exit")
		err = cmp.Or(k.save(s, ByShutdown), err)
	}
	// EBUSY means that the dump is a mount point, which Redis cannot replace either.
	if errors.Is(err, errIncomplete) || errors.Is(err, errImportPending) || errors.Is(err, errInUse) || errors.Is(err, syscall.EBUSY) {
		err = nil // a warning is enough
	}
	if err == nil {
		for _, text := range k.Warnings() { // nobody else reports those of the last save
			k.log.Warn(text)
		}
	}
	k.isStarted = false
	k.recordStop(s, position)
	return err
}

func (k *Keeper) saveIfDue(now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	defer k.publishWarnings()
	s := settingsOf(k.conf)
	k.noteMissing(s)
	k.releaseObsoleteIfTight(s)
	position, isComplete := k.node.Position()
	owesDump := k.owesDump(s)
	if k.checkDumpOwner(s) != nil {
		s.writesDump, owesDump = false, false
	}
	if !s.writesAny() && !owesDump {
		return
	}
	if owesDump && k.node.IsExporting() { // the client may need the space that Release has freed
		return
	}
	if !isComplete || now.Before(k.retry.notBefore) || !owesDump && !k.record.isDue(position, s, now) {
		return
	}
	isDumpDue := k.record.isDue(position, s.withoutAOF(), now)
	if !s.writesDump || !isDumpDue && k.isDumpPutInPlace(s, BySavePoint) {
		s.writesDump = owesDump
		_ = k.save(s, BySavePoint) // a failure shows in Warnings and HasAOFFailed
		return
	}
	finish := k.node.OnSavePoint(isDumpDue)
	finish(k.save(s, BySavePoint))
}

// save needs mu.
func (k *Keeper) save(s settings, by Trigger) error {
	if !k.isStarted {
		return errIncomplete
	}
	began := time.Now()
	k.noteMissing(s)
	k.lastErr = k.writeFiles(s, by)
	if errors.Is(k.lastErr, ErrNoSpace) && k.releaseObsolete() {
		k.lastErr = k.writeFiles(s, by)
	}
	aofErr := k.lastErr
	if errors.Is(k.lastErr, ErrNoSpace) && s.writesDump && s.writesAOF && !s.isDumpRequested {
		aofErr, k.lastErr = k.writeOneAtATime(s, by)
	}
	if s.writesAOF && (aofErr == nil || !s.isDumpRequested) {
		k.hasAOFFailed.Store(aofErr != nil)
	}
	k.retry.update(k.lastErr, began, time.Now())
	k.publishWarnings()
	if k.lastErr == nil {
		k.releaseEarlierBackups(s)
		k.releaseObsoleteIfTight(s)
		k.log.Info("All data are saved", "file", s.describeTargets(), "took", time.Since(began))
	}
	return k.lastErr
}
